package plans_test

import (
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// A new customer's parallel requests are all decided under its plan, whichever of them writes the override. Only real
// threads interleave a repetition with a write, so this test has no bubble.
func TestParallelFirstRequestsFollowThePlan(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(8)) // they must interleave even on a small machine
	l, plan := stint.PerDay(10_000).WithName("budget"), stint.PerDay(5)
	for source, newTaker := range planSources {
		t.Run(source, func(t *testing.T) {
			node, err := stint.Open(stint.Config{})
			if err != nil {
				t.Fatal(err)
			}
			defer node.Stop()
			take, err := newTaker(node, l, plan)
			if err != nil {
				t.Fatal(err)
			}

			var customer, wrong atomic.Int64
			var callers sync.WaitGroup
			for range 4 {
				callers.Go(func() {
					for c := customer.Load(); c < 20_000; c = customer.Load() {
						d, err := take(strconv.FormatInt(c, 10))
						if err != nil || d.Remaining >= plan.Events {
							wrong.Add(1)
						}
						customer.CompareAndSwap(c, c+1)
					}
				})
			}
			callers.Wait()
			if n := wrong.Load(); n > 0 {
				t.Errorf("%d requests were not decided under their plan", n)
			}
		})
	}
}

// Each node in turn writes a change and repeats it at once. The key's owner must have it when the repetition returns.
func TestRepeatedChangeWaitsForTheOwner(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes, l := r.Cluster(2), stint.PerDay(10).WithName("budget")
		for i := range 8 {
			key := strconv.Itoa(i / 2)
			limiter, ctx := nodes[i%2].Limiter(l), r.T.Context()
			set := func() error { return limiter.SetOverride(ctx, key, stint.PerDay(5), time.Time{}) }
			remove := func() error { return limiter.RemoveOverride(ctx, key) }
			for _, change := range []func() error{set, remove} {
				var first, repeated time.Time
				var wg sync.WaitGroup
				before := limiter.LimitFor(key)
				wg.Go(func() {
					if err := change(); err != nil {
						r.Error(err)
					}
					first = time.Now()
				})
				for synctest.Wait(); limiter.LimitFor(key) == before; synctest.Wait() {
					time.Sleep(100 * time.Microsecond)
				}
				if err := change(); err != nil {
					r.Error(err)
				}
				repeated = time.Now()
				wg.Wait()
				if repeated.Before(first) {
					r.Errorf("key %s: the repetition returned %v before the owner confirmed the change", key, first.Sub(repeated))
				}
				r.Sync()
			}
		}
	})
}
