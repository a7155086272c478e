package cluster_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// A survivor keeps its log and its settled holds for a crashed peer, until a node with that peer's name joins.
// The size of a later join shows the holds.
func TestReplacementWithTheSameNameFreesTheBacklog(t *testing.T) {
	const (
		holds        = 2000
		minHoldBytes = 90 // a hold takes about twice that in a join, and the latest 256 are always kept
	)
	for name, sameName := range map[string]bool{"same name": true, "other name": false} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				nodes := r.Cluster(2)
				survivor, crashed := nodes[0], nodes[1]
				time.Sleep(time.Minute) // a new node keeps its whole log, for peers that it has yet to discover
				r.Kill(1, crashed)
				r.Eventually(10*time.Second, "the crash is noticed", func() bool { return survivor.Stats().Nodes == 1 })
				quota := nodetest.NoRefill(2 * holds)
				for range holds {
					wantSettle(r, survivor, mustHold(r, survivor, "ann", quota, 1, time.Minute), 1, nil)
				}

				cfg := r.Config(2)
				if sameName {
					cfg.Name = crashed.Name()
				}
				replacement := r.Open(cfg)
				r.AwaitCluster(survivor, replacement)
				time.Sleep(5 * time.Second) // settled holds are retired after half a second
				r.CheckRemaining(holds, "ann", quota, survivor, replacement)
				if size := survivor.Stats().LogBytes; (size == 0) != sameName {
					r.Errorf("the survivor's log has %d bytes", size)
				}

				replacement.Stop() // so that the survivor is the donor
				joiner := r.Open(r.Config(3))
				r.AwaitCluster(survivor, joiner)
				sent := bytesSent(survivor, joiner)
				if freed := sent < holds*minHoldBytes; freed != sameName {
					r.Errorf("a later join took %d bytes, after %d settled holds", sent, holds)
				}
			})
		})
	}
}

func bytesSent(from, to *stint.Node) (n int64) {
	for _, m := range from.Stats().Peers {
		if m.Name == to.Name() {
			n += m.BytesOut
		}
	}
	return n
}
