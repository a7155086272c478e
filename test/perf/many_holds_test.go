package perf_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/stinttest"
)

// BenchmarkDeniedHold measures a denial by a budget that open holds have filled.
func BenchmarkDeniedHold(b *testing.B) {
	for _, open := range []int64{100, 1000, 10_000} {
		b.Run(fmt.Sprint(open), func(b *testing.B) {
			l := stinttest.Node(b).Limiter(stint.Limit{Events: open, Per: 365 * 24 * time.Hour, Name: "tokens"})
			hold := func(want bool) {
				if h, err := l.Hold(b.Context(), "all", 1, time.Hour); err != nil || h.OK != want {
					b.Fatal(h, err)
				}
			}
			for range open {
				hold(true)
			}
			for b.Loop() {
				hold(false)
			}
		})
	}
}
