package modes_test

import (
	"context"
	"errors"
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

func TestWaitsThatNeedNoTurn(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		node, limit := r.Standalone(), takeOf(r, "hour", "1/h", 1).Limit
		ended, cancel := context.WithCancel(context.Background())
		cancel()
		if err := node.Wait(ended, "k", limit, 1); !errors.Is(err, context.Canceled) {
			r.Errorf("with an ended context: got %v", err)
		}
		if err := node.Wait(r.Context(), "k", limit, -1); err == nil {
			r.Error("a wait for -1 events was served")
		}
		if err := node.Wait(ended, "k", limit, 0); err != nil {
			r.Errorf("for no events: got %v", err)
		}
		if err := node.WaitAll(r.Context(), nil); err != nil {
			r.Errorf("for no takes: got %v", err)
		}
		if !node.Allow("k", limit).OK {
			r.Error("one of the waits consumed the event")
		}
	})
}

func TestWaitAllAddsUpTakesOfOneKey(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		node, two := r.Standalone(), takeOf(r, "hour", "5/h", 2)
		ctx, cancel := context.WithTimeout(r.Context(), time.Second)
		defer cancel()
		if err := node.WaitAll(ctx, []stint.Take{two, two, two}); !errors.Is(err, stint.ErrNever) {
			r.Errorf("for 6 of 5 events: got %v", err)
		}
		err := node.WaitAll(ctx, []stint.Take{two, two})
		if d := node.Allow("k", two.Limit); err != nil || !d.OK || d.Remaining != 0 {
			r.Errorf("got %v and then %+v, want one event left", err, d)
		}
	})
}

// The slower limit holds up the caller first, but only the faster one outlasts its deadline.
func TestHopelessWaitAllFailsAtOnce(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		node := r.Standalone()
		takes := []stint.Take{takeOf(r, "slow", "1/s", 1), takeOf(r, "fast", "2/s burst=100", 100)}
		ctx, cancel := context.WithTimeout(r.Context(), 10*time.Second)
		defer cancel()
		if err := node.WaitAll(ctx, takes); err != nil {
			r.Fatal(err)
		}
		start := time.Now()
		var late *stint.WaitError
		if err := node.WaitAll(ctx, takes); !errors.As(err, &late) || late.Wait != 50*time.Second || time.Since(start) != 0 {
			r.Errorf("got %v after %v, want an estimate of 50s at once", err, time.Since(start))
		}
	})
}

// An owner's denial only says to ask again within a second.
func TestHopelessWaitInOwnerModeFailsAtOnce(t *testing.T) {
	onThreeNodes(t, "owner", 0, func(r *nodetest.Rig, nodes []*stint.Node, _ *countingClient) {
		limit := takeOf(r, "hour", "1/h mode=owner", 1).Limit
		nodes[0].Allow("k", limit)
		for i, node := range nodes {
			ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
			start := time.Now()
			err := node.Wait(ctx, "k", limit, 1)
			cancel()
			var late *stint.WaitError
			if !errors.As(err, &late) || late.Wait < 59*time.Minute || time.Since(start) > time.Second {
				r.Errorf("node %d: got %v after %v, want an estimate of an hour at once", i, err, time.Since(start))
			}
		}
	})
}

// The waiter books the third place in the bucket, and the refund makes it the second.
func TestBookedWaiterMovesUpAfterARefund(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		node, pace := r.Standalone(), takeOf(r, "pace", "1/min burst=3 algorithm=leaky-bucket", 1).Limit
		node.Allow("k", pace)
		node.Allow("k", pace)
		time.AfterFunc(10*time.Second, func() { _, _ = node.Return(r.Context(), "k", pace, 1) })
		start := time.Now()
		err := node.Wait(r.Context(), "k", pace, 1)
		if waited := time.Since(start); err != nil || waited != time.Minute {
			r.Errorf("got %v after %v, want to be served after a minute", err, waited)
		}
	})
}
