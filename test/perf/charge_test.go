package perf_test

import (
	"testing"

	"github.com/stint-go/stint"
)

// BenchmarkCharge compares charges with takes on a node that replicates.
func BenchmarkCharge(b *testing.B) {
	node, err := stint.Open(stint.Config{Bind: "127.0.0.1:0", Logger: quiet})
	if err != nil {
		b.Fatal(err)
	}
	defer node.Close(b.Context())
	wide, narrow := node.Limiter(stint.PerSecond(1e9)), node.Limiter(stint.PerSecond(1).WithMode(stint.Shared))
	b.Run("take", func(b *testing.B) {
		for b.Loop() {
			wide.Allow("ann")
		}
	})
	for name, l := range map[string]*stint.Limiter{"within the limit": wide, "into debt": narrow} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if _, err := l.Charge(b.Context(), "ann", 1); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
