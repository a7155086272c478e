package cluster_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// chargeOrFail charges with a canceled context, which must not matter.
func chargeOrFail(r *nodetest.Rig, node *stint.Node, key string, l stint.Limit, n int64) stint.Decision {
	r.Helper()
	d, err := node.Charge(nodetest.Canceled(), key, l, n)
	if err != nil {
		r.Fatal(err)
	}
	return d
}

// checkHoursUsed checks the usage of a bucket that refills one event per hour.
func checkHoursUsed(r *nodetest.Rig, want time.Duration, key string, l stint.Limit, nodes ...*stint.Node) {
	r.Helper()
	for i, node := range nodes {
		if got := node.Peek(key, l).ResetAfter.Round(time.Hour); got != want*time.Hour {
			r.Errorf("node %d: %s is full after %v, want %dh", i, key, got, want)
		}
	}
}

func TestChargeReachesLatePeers(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes, l := r.Cluster(2), stint.PerDay(24).WithMode(stint.Shared).WithName("api")
		r.Net.Cut(nodetest.IP(0), nodetest.IP(1))
		r.Net.Cut(nodetest.IP(1), nodetest.IP(0))
		chargeOrFail(r, nodes[0], "ann", l, 2400)
		chargeOrFail(r, nodes[1], "ann", l, 5)
		time.Sleep(20 * time.Second)
		r.Net.Heal()
		time.Sleep(time.Minute)
		nodes = append(nodes, r.Open(r.Config(2)))
		r.AwaitCluster(nodes...)
		checkHoursUsed(r, 2405, "ann", l, nodes...)
	})
}

func TestChargeWithoutOwner(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes, l := r.Cluster(3), stint.PerDay(24).WithMode(stint.Shared).WithName("api").WithMode(stint.Owner).WithOnFailure(stint.FailClosed)
		r.Kill(0, nodes[0])
		fallbacks := 0
		for i := range 50 {
			if chargeOrFail(r, nodes[1], fmt.Sprint(i), l, 2400).Source == stint.SourceFallback {
				fallbacks++
			}
		}
		if fallbacks == 0 {
			r.Fatal("no charge fell back")
		}
		time.Sleep(20 * time.Second)
		for i := range 50 {
			checkHoursUsed(r, 2400, fmt.Sprint(i), l, nodes[1:]...)
		}
	})
}

func TestChargeOfBannedKey(t *testing.T) {
	nodetest.EachAlgorithm(t, func(r *nodetest.Rig, l stint.Limit) {
		node := r.Standalone()
		full := node.Peek("ann", l).Remaining
		if _, err := node.Charge(r.Context(), "ann", l, -1); err == nil {
			r.Error("a negative charge was accepted")
		}
		if err := node.Ban(r.Context(), "ann", l, time.Millisecond); err != nil {
			r.Fatal(err)
		}
		if d := chargeOrFail(r, node, "ann", l, 3); !d.Banned {
			r.Errorf("got %+v, want a ban", d)
		}
		time.Sleep(time.Millisecond)
		r.CheckRemaining(full-3, "ann", l, node)
	})
}
