package cluster_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// Right passwords hold events and then reset their key. A peer that learned that the holds are cleared before it had
// the reset's refund would count events that nobody holds, and a login guard takes those for failures.
func TestSlowPeerClearsHoldsWithTheirRefund(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes, limit, ctx := r.Cluster(3), nodetest.NoRefill(5), r.Context()
		origin, slow := nodes[0].Limiter(limit), nodes[2].Limiter(limit)
		if _, err := slow.Hold(ctx, "bob", 1, time.Minute); err != nil {
			r.Fatal(err)
		}
		r.Net.SetFaultsBetween(nodetest.IP(0), nodetest.IP(2), memnet.Faults{Delay: 150 * time.Millisecond, Jitter: 70 * time.Millisecond})
		var held, unheld int
		watch := func() {
			for range 7 {
				time.Sleep(time.Millisecond)
				switch u, err := slow.Usage(ctx, "ann"); {
				case err != nil:
					r.Fatal(err)
				case u.Used > u.Held:
					unheld++
				case u.Held > 0:
					held++
				}
			}
		}
		for range 50 {
			var holds []*stint.Hold
			for range 5 {
				h, err := origin.Hold(ctx, "ann", 1, time.Minute)
				if err != nil || !h.OK {
					r.Fatal(h, err)
				}
				holds = append(holds, h)
				watch()
			}
			if _, err := origin.Reset(ctx, "ann"); err != nil {
				r.Fatal(err)
			}
			watch()
			for _, h := range holds {
				if err := h.Settle(ctx, 1); err != nil {
					r.Fatal(err)
				}
			}
		}
		if unheld > 0 || held == 0 {
			r.Errorf("%d reads showed usage that is not held, want none; %d showed holds, want some", unheld, held)
		}
	})
}
