package owner_test

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// Requests arrive at random, at five times the limit. Node 0 owns the key.
func TestSteadyOverload(t *testing.T) {
	testkit.Long(t)
	for name, targets := range map[string][]int{
		"even":             {0, 1, 2, 3, 4},
		"skewed to owner":  append(slices.Repeat([]int{0}, 16), 1, 2, 3, 4),
		"skewed elsewhere": append(slices.Repeat([]int{1}, 16), 0, 2, 3, 4),
	} {
		for _, l := range testkit.Sample(t, 1, 2, []stint.Limit{stint.PerSecond(100), stint.PerSecond(300).WithBurst(5), stint.PerSecond(3000).WithBurst(30)}) {
			t.Run(name+" "+l.String(), func(t *testing.T) {
				nodetest.Run(t, func(r *nodetest.Rig) {
					nodes, central := r.Cluster(5), r.Standalone().Limiter(l)
					key, random := ownedKeys(r, nodes[0], 1)[0], testkit.Rand(r)
					define(r, nodes, l.WithMode(stint.Owner))
					var got, want atomic.Int64
					var wg sync.WaitGroup
					for range 4000 {
						time.Sleep(time.Duration(random.ExpFloat64() * float64(l.Per) / float64(5*l.Events)))
						target := targets[random.IntN(len(targets))]
						wg.Go(func() { got.Add(nodetest.CountAllowed(nodes[target], key, l.WithMode(stint.Owner), 1)) })
						wg.Go(func() {
							if target != 0 {
								time.Sleep(time.Millisecond) // the central bucket is as far away as the owner
							}
							if central.Allow(key).OK {
								want.Add(1)
							}
						})
					}
					wg.Wait()
					percent := 100 * float64(got.Load()) / float64(want.Load())
					if r.Logf("allowed %d, %.2f%% of a central bucket", got.Load(), percent); percent < 99.5 || percent > 100 {
						r.Error("want 99.5 to 100%")
					}
				})
			})
		}
	}
}

func TestWaitIsFair(t *testing.T) {
	for name, waiters := range map[string][]int{"one each": {1, 1, 1, 1, 1}, "uneven": {8, 1, 4, 1, 2}} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				nodes, l := r.Cluster(5), stint.PerSecond(10).WithBurst(1).WithMode(stint.Owner)
				key := ownedKeys(r, nodes[0], 1)[0]
				ctx, cancel := context.WithTimeout(r.Context(), 10*time.Second)
				defer cancel()
				var mu sync.Mutex
				var wg sync.WaitGroup
				var last time.Time
				shares, total, spacing := make([]int, len(nodes)), 0, time.Hour
				for i, n := range nodes {
					for range waiters[i] {
						wg.Go(func() {
							for n.Wait(ctx, key, l, 1) == nil {
								mu.Lock()
								spacing, last = min(spacing, time.Since(last)), time.Now()
								shares[i]++
								total++
								mu.Unlock()
							}
						})
					}
				}
				wg.Wait()
				r.Logf("shares %v, at least %v apart", shares, spacing)
				if total < 99 || slices.Min(shares) < 16 || spacing < 98*time.Millisecond {
					r.Error("want 99 in total and 16 each, 100ms apart less a round trip")
				}
			})
		})
	}
}
