package cluster_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// A bucket refills its oldest usage first, and a release refunds only what has not been refilled. A hold's
// refund therefore depends on the usage ahead of it, which the refunds of other holds change.
func TestRefundDependsOnTheOrderOfHolds(t *testing.T) {
	testkit.Long(t)
	l := stint.Limit{Name: "tokens", Events: 100, Per: 200 * time.Second}
	// Each case ends with a take of 30 ahead of an open hold of 30. A refill of 40 leaves 20 of that hold.
	for name, begin := range map[string]func(r *nodetest.Rig, n *stint.Node) (open stint.HoldID){
		"an earlier hold is released": func(r *nodetest.Rig, n *stint.Node) stint.HoldID {
			n.AllowN("ann", l, 30)
			earlier := mustHold(r, n, "ann", l, 25, time.Hour)
			r.Sync()
			open := mustHold(r, n, "ann", l, 30, time.Hour)
			r.Sync()
			wantSettle(r, n, earlier, 0, nil)
			return open
		},
		"a later hold is released": func(r *nodetest.Rig, n *stint.Node) stint.HoldID {
			n.AllowN("ann", l, 30)
			open := mustHold(r, n, "ann", l, 30, time.Hour)
			r.Sync()
			later := mustHold(r, n, "ann", l, 25, time.Hour)
			r.Sync()
			wantSettle(r, n, later, 0, nil)
			return open
		},
		"a release precedes the hold in its batch": func(r *nodetest.Rig, n *stint.Node) stint.HoldID {
			n.AllowN("ann", l, 30)
			earlier := mustHold(r, n, "ann", l, 25, time.Hour)
			r.Sync()
			mustHold(r, n, "bob", l, 1, time.Hour) // is sent at once, so that the next two updates share a batch
			wantSettle(r, n, earlier, 0, nil)
			return mustHold(r, n, "ann", l, 30, time.Hour)
		},
	} {
		for releaser, where := range []string{"maker", "peer"} {
			t.Run(name+"/"+where, func(t *testing.T) {
				nodetest.Run(t, func(r *nodetest.Rig) {
					nodes := r.Cluster(2)
					open := begin(r, nodes[0])
					time.Sleep(80 * time.Second)  // refills 40
					nodes[0].AllowN("ann", l, 50) // keeps the refund from stopping at zero
					r.Sync()
					r.CheckRemaining(30, "ann", l, nodes...)
					wantSettle(r, nodes[releaser], open, 0, nil)
					r.Sync()
					r.CheckRemaining(30+20, "ann", l, nodes...)
				})
			})
		}
	}
}
