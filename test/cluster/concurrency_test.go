package cluster_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// Concurrent operations on three nodes neither lose nor duplicate events.
func TestTotalsUnderConcurrency(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		const takers, rounds, keys, burst = 4, 200, 7, 20_000
		nodes := r.Cluster(3)
		var taken [keys]atomic.Int64
		var denials atomic.Int64
		var all sync.WaitGroup
		for i, n := range nodes {
			lim := n.Limiter(nodetest.NoRefill(burst))
			for j := range takers {
				all.Go(func() {
					into := make([]stint.Decision, 2)
					for round := range rounds {
						k, events := (round+j)%keys, int64(round%5+1)
						key, next := fmt.Sprint("key-", k), fmt.Sprint("key-", (k+1)%keys)
						if !n.AllowN(key, nodetest.NoRefill(burst), events).OK || !lim.Allow(key).OK {
							t.Error("denied far from the limit")
						}
						ok, err := n.TakeAll(context.Background(), []stint.Take{{Limiter: lim, Key: next, N: events}, {Limit: nodetest.NoRefill(burst), Key: key}}, into)
						if !ok || err != nil {
							t.Errorf("got %v, %v", ok, err)
						}
						if ok, _ := n.TakeAll(context.Background(), []stint.Take{{Limiter: lim, Key: key}, {Limit: stint.Blocked()}}, into); ok {
							t.Error("got a blocked take allowed")
						}
						denials.Add(1)
						taken[k].Add(events + 2)
						taken[(k+1)%keys].Add(events)
						if round%20 == i {
							n.SetLimit(stint.PerSecond(int64(round + 1)).WithName("other"))
							n.Stats()
							n.Members()
							n.Peek(key, nodetest.NoRefill(burst))
							time.Sleep(time.Millisecond)
						}
					}
				})
			}
		}
		all.Wait()
		r.Sync()
		total := int64(0)
		for k := range taken {
			total += taken[k].Load()
			r.CheckRemaining(burst-taken[k].Load(), fmt.Sprint("key-", k), nodetest.NoRefill(burst), nodes...)
		}
		var allowed, denied int64
		for _, n := range nodes {
			for _, l := range n.Stats().Limits {
				allowed += l.Allowed
				denied += l.Denied
			}
		}
		if allowed != total || denied != denials.Load() {
			t.Errorf("got %d allowed and %d denied in the counters, want %d and %d", allowed, denied, total, denials.Load())
		}
	})
}

// Concurrent takes of one key never exceed the burst on a node.
func TestNoNodeExceedsTheBurst(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes := r.Cluster(2)
		hundred := stint.PerDay(100).WithMode(stint.Shared).WithName("hundred")
		for _, n := range nodes {
			var allowed atomic.Int64
			var all sync.WaitGroup
			for range 8 {
				all.Go(func() { allowed.Add(nodetest.CountAllowed(n, "ann", hundred, 50)) })
			}
			all.Wait()
			r.Sync()
			want := int64(100)
			if n == nodes[1] {
				want = 0
			}
			if got := allowed.Load(); got != want {
				t.Errorf("%s: got %d of 400 allowed, want %d", n.Name(), got, want)
			}
		}
	})
}
