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

// The caller keeps its place at the slow key, while it is queued at the fast one for longer than a claim lasts.
func TestQueuedWaitAllRenewsItsClaim(t *testing.T) {
	onThreeNodes(t, "shared", 0, func(r *nodetest.Rig, nodes []*stint.Node, _ *countingClient) {
		slow, fast := takeOf(r, "slow", "1/min", 1), takeOf(r, "fast", "6/min burst=1", 1)
		ctx, cancel := context.WithCancel(context.Background())
		var wg sync.WaitGroup
		nodes[0].Allow("k", fast.Limit)
		wg.Go(func() { _ = nodes[0].Wait(ctx, "k", fast.Limit, 1) })
		synctest.Wait()
		wg.Go(func() {
			time.Sleep(5 * time.Second)
			_ = nodes[1].Wait(ctx, "k", slow.Limit, 1)
		})
		start := time.Now()
		err := nodes[0].WaitAll(ctx, []stint.Take{slow, fast})
		if waited := time.Since(start); err != nil || waited > 21*time.Second {
			r.Errorf("got %v after %v, want to be served after 20s", err, waited)
		}
		cancel()
		wg.Wait()
	})
}

// The caller releases the quota, which then runs out and gets a full queue.
func TestSentBackWaitAllJoinsAFullQueue(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		node, day, pace := r.Standalone(), takeOf(r, "day", "10/day algorithm=sliding-log", 1), takeOf(r, "pace", "1/s", 1)
		ctx, cancel := context.WithCancel(context.Background())
		var wg sync.WaitGroup
		node.Allow("k", pace.Limit)
		wg.Go(func() {
			if err := node.WaitAll(ctx, []stint.Take{day, pace}); !errors.Is(err, context.Canceled) {
				t.Errorf("got %v, want to wait until canceled", err)
			}
		})
		synctest.Wait()
		node.AllowN("k", day.Limit, 10)
		for range 1000 {
			wg.Go(func() { _ = node.Wait(ctx, "k", day.Limit, 1) })
		}
		time.Sleep(2 * time.Second)
		cancel()
		wg.Wait()
	})
}

// The caller has booked the pace for 1s when its other key runs out, and gives up at 1.8s.
func TestCanceledWaitAllPassesOnNoOverdueBooking(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		node, pace, other := r.Standalone(), takeOf(r, "pace", "1/s", 1), takeOf(r, "other", "1/900ms algorithm=sliding-log", 1)
		ctx, cancel := context.WithCancel(context.Background())
		node.Allow("k", pace.Limit)
		time.AfterFunc(995*time.Millisecond, func() { node.Allow("k", other.Limit) })
		time.AfterFunc(1800*time.Millisecond, cancel)
		go func() { _ = node.WaitAll(ctx, []stint.Take{pace, other}) }()
		synctest.Wait()
		times, _ := work(r, 1, 3*time.Second, func(ctx context.Context, _ int) error { return node.Wait(ctx, "k", pace.Limit, 1) })
		if len(times) != 2 || mostWithin(times, 900*time.Millisecond) > 1 {
			r.Errorf("served at %v, want two, a second apart", times)
		}
	})
}
