package bench

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"
)

// A speed is what one slice of time showed.
type speed struct {
	rate float64 // takes a second
	p50  float64 // ns of one take
	n    int
}

// measure has so many callers take for so long, each of keys of its own, and once at least.
func measure(tb testing.TB, take Take, callers int, d time.Duration) speed {
	tb.Helper()
	times := make([][]int64, callers)
	errs := make([]error, callers)
	var all sync.WaitGroup
	start := time.Now()
	for c := range callers {
		keys := make([]string, 16)
		for i := range keys {
			keys[i] = fmt.Sprintf("user-%d-%d", c, i)
		}
		all.Go(func() {
			ctx := context.Background()
			for i := 0; ; i++ {
				before := time.Now()
				if i > 0 && before.Sub(start) > d {
					return
				}
				ok, err := take(ctx, keys[i%len(keys)])
				if err != nil || !ok {
					errs[c] = fmt.Errorf("take %d: allowed %v, %v", i, ok, err)
					return
				}
				times[c] = append(times[c], int64(time.Since(before)))
			}
		})
	}
	all.Wait()
	took := time.Since(start)
	for _, err := range errs {
		if err != nil {
			tb.Fatal(err)
		}
	}
	sorted := slices.Concat(times...)
	slices.Sort(sorted)
	return speed{rate: float64(len(sorted)) / took.Seconds(), p50: float64(sorted[len(sorted)/2]), n: len(sorted)}
}
