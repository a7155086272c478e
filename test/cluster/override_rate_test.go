package cluster_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// giveRate overrides the rate of "ann" and waits until every node has it.
func giveRate(r *nodetest.Rig, n *stint.Node, l, rate stint.Limit) {
	if err := n.SetOverride(r.Context(), "ann", l, rate, time.Time{}); err != nil {
		r.Helper()
		r.Fatal(err)
	}
	r.Sync()
}

// The base limit would have refilled or forgotten all of these events.
func TestRefundsUseTheKeysRate(t *testing.T) {
	eachHoldSetup(t, nodetest.Algorithms, func(r *nodetest.Rig, l stint.Limit, nodes []*stint.Node) {
		own, last := stint.Limit{Events: 5000, Per: 24 * time.Hour}, nodes[len(nodes)-1]
		giveRate(r, nodes[0], l, own)
		reserved, err := nodes[0].Limiter(l).Reserve(r.Context(), "ann", 2000)
		if err != nil {
			r.Fatal(err)
		}
		id := mustHold(r, nodes[0], "ann", l, 2000, time.Hour)
		time.Sleep(25 * time.Second)
		wantAbout(r, 1000, l, nodes)
		reserved.Cancel()
		wantAbout(r, 3000, l, nodes)

		giveRate(r, nodes[0], l, stint.Blocked())
		wantSettle(r, last, id, 500, nil)
		giveRate(r, nodes[0], l, stint.Unlimited())
		id = mustHold(r, nodes[0], "ann", l, 300, time.Hour)
		r.Sync()
		giveRate(r, nodes[0], l, own)
		wantSettle(r, last, id, 0, nil) // it consumed nothing, so it refunds nothing
		wantAbout(r, 4500, l, nodes)
	})
}

func TestDelayUsesTheKeysRate(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		n, l := r.Standalone(), stint.Limit{Name: "queue", Events: 1000, Per: time.Second, Algorithm: stint.LeakyBucket, Mode: stint.Local}
		giveRate(r, n, l, stint.Limit{Events: 1, Per: time.Second, Burst: 2})
		for want := time.Duration(0); want < 3*time.Second; want += time.Second { // the third borrows
			if got, err := n.Limiter(l).Reserve(r.Context(), "ann", 1); err != nil || !got.OK || got.Delay != want {
				r.Errorf("Reserve = %+v, %v, want a delay of %v", got, err, want)
			}
		}
		giveRate(r, n, l, stint.Unlimited())
		if d := n.Allow("ann", l); !d.OK || d.Delay != 0 {
			r.Errorf("unlimited: %+v", d)
		}
	})
}

// The queue exceeds the key's burst, but not that of the base limit.
func TestWaitUsesTheKeysRate(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		n, l := r.Standalone(), stint.Limit{Name: "api", Events: 1000, Per: time.Second}
		giveRate(r, n, l, stint.Limit{Events: 1, Per: time.Second})
		ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
		defer cancel()
		start, errs := time.Now(), make(chan error)
		for range 4 {
			go func() { errs <- n.Limiter(l).Wait(ctx, "ann", 1) }()
		}
		if err := errors.Join(<-errs, <-errs, <-errs, <-errs); err != nil || time.Since(start) != 3*time.Second {
			r.Errorf("four waits took %v, want 3s: %v", time.Since(start), err)
		}
	})
}
