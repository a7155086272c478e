package owner_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// The replica lacks the owner's usage, so only the owner can say that no open hold has caused the denial.
func TestDeniedHoldBansBeforeTheUsageArrives(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes, l := r.Cluster(2), stint.PerHour(5).WithName("api").WithMode(stint.Owner).WithBan(time.Hour)
		key := ownedKeys(r, nodes[0], 1)[0]
		define(r, nodes, l)
		r.Net.SetFaults(memnet.Faults{})
		nodes[0].AllowN(key, l, 5)
		if h, err := nodes[1].Hold(r.Context(), key, l, 1, time.Minute); err != nil || !h.Banned {
			r.Errorf("got %+v, %v, want a ban", h, err)
		}
	})
}
