package modes_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// Both buckets are fast enough to book ahead, and only the slower one is empty.
func TestWaitAllSleepsUntilEveryPartIsDue(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		node, slow, fast := r.Standalone(), takeOf(r, "slow", "100/s burst=1", 1), takeOf(r, "fast", "1000/s", 1)
		node.Allow("k", slow.Limit)
		start := time.Now()
		err := node.WaitAll(r.Context(), []stint.Take{slow, fast})
		if waited := time.Since(start); err != nil || waited != 10*time.Millisecond {
			r.Errorf("got %v after %v, want to be served after 10ms", err, waited)
		}
	})
}

// The reset has refunded the waiter's place, so a second refund would be of another caller's event.
func TestCanceledWaiterRefundsNothingAfterAReset(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		node, pace := r.Standalone(), takeOf(r, "pace", "1/min burst=2 algorithm=leaky-bucket", 1).Limit
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		node.Allow("k", pace)
		go func() { _ = node.Wait(ctx, "k", pace, 1) }()
		synctest.Wait()
		if _, err := node.Reset(ctx, "k", pace); err != nil {
			r.Fatal(err)
		}
		node.Allow("k", pace)
		cancel()
		synctest.Wait()
		if d := node.Allow("k", pace); d.Delay != time.Minute {
			r.Errorf("got a delay of %v, want a minute", d.Delay)
		}
	})
}

// One node always has a waiter for 4 of the 3 events that are left. Each gives up after 500ms.
func TestCanceledLargeWaitersHoldUpNoSmallOne(t *testing.T) {
	onThreeNodes(t, "shared", 0, func(r *nodetest.Rig, nodes []*stint.Node, _ *countingClient) {
		limit := takeOf(r, "hour", "4/h", 1).Limit
		nodes[0].Allow("k", limit)
		var wg sync.WaitGroup
		for i := range 20 {
			wg.Go(func() {
				time.Sleep(time.Duration(i) * 250 * time.Millisecond)
				ctx, cancel := context.WithCancel(context.Background())
				time.AfterFunc(500*time.Millisecond, cancel)
				_ = nodes[0].Wait(ctx, "k", limit, 4)
			})
		}
		time.Sleep(100 * time.Millisecond)
		start := time.Now()
		err := nodes[1].Wait(r.Context(), "k", limit, 1)
		if waited := time.Since(start); err != nil || waited > time.Second {
			r.Errorf("got %v after %v, want to be served within a second", err, waited)
		}
		wg.Wait()
	})
}
