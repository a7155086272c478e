package cluster_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

func TestCrashAndReturnUnderTheSameName(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes := r.Cluster(3)
		for i, n := range nodes {
			n.AllowN("ann", nodetest.NoRefill(1000), 10*int64(i+1))
		}
		r.Sync()
		r.Kill(2, nodes[2])
		nodes[0].AllowN("ann", nodetest.NoRefill(1000), 5)
		time.Sleep(50 * time.Millisecond)
		r.CheckRemaining(935, "ann", nodetest.NoRefill(1000), nodes[0])

		back := r.Open(r.Config(2))
		r.AwaitCluster(nodes[0], nodes[1], back)
		r.CheckRemaining(935, "ann", nodetest.NoRefill(1000), nodes[:2]...)
		if got := back.Peek("ann", nodetest.NoRefill(1000)).Remaining; got > 1000 || got < 935 {
			t.Errorf("restarted node has %d remaining, want 935 to 1000", got)
		}
		before := back.Peek("ann", nodetest.NoRefill(1000)).Remaining
		back.AllowN("ann", nodetest.NoRefill(1000), 100)
		nodes[1].AllowN("ann", nodetest.NoRefill(1000), 200)
		r.Sync()
		r.CheckRemaining(635, "ann", nodetest.NoRefill(1000), nodes[:2]...)
		r.CheckRemaining(before-300, "ann", nodetest.NoRefill(1000), back)
		for _, n := range []*stint.Node{nodes[0], nodes[1], back} {
			if s := n.Stats(); s.Nodes != 3 || s.Lost != 0 {
				t.Errorf("%s: got %d nodes, %d lost", s.Name, s.Nodes, s.Lost)
			}
		}
	})
}

// Peers detect a crash and keep replicating.
func TestCrashIsNoticed(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes := r.Cluster(3)
		r.Kill(1, nodes[1])
		r.Eventually(10*time.Second, "the crash is noticed", func() bool {
			return nodes[0].Stats().Nodes == 2 && nodes[2].Stats().Nodes == 2
		})
		nodes[0].AllowN("ann", nodetest.NoRefill(100), 7)
		r.Sync()
		r.CheckRemaining(93, "ann", nodetest.NoRefill(100), nodes[2])
		for _, m := range nodes[0].Members() {
			if want := m.Name != "n1"; (m.State == "alive") != want {
				t.Errorf("got %s %s", m.Name, m.State)
			}
		}
	})
}

// Across repeated crashes, each incarnation's takes count exactly once on the survivors.
func TestManyRestarts(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes := r.Cluster(3)
		left := int64(1000)
		last := nodes[2]
		for range 5 {
			last.AllowN("ann", nodetest.NoRefill(1000), 7)
			left -= 7
			r.Sync()
			r.CheckRemaining(left, "ann", nodetest.NoRefill(1000), nodes[:2]...)
			r.Kill(2, last)
			last = r.Open(r.Config(2))
			r.AwaitCluster(nodes[0], nodes[1], last)
		}
		r.CheckRemaining(left, "ann", nodetest.NoRefill(1000), nodes[:2]...)
	})
}
