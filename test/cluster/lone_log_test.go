package cluster_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

func TestLogOfALoneNodeStopsGrowing(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		const clients = 3000
		cfg := r.Config(0)
		cfg.PartitionMemory = 20 * time.Second
		n, quota := r.Open(cfg), nodetest.NoRefill(10)
		nodetest.CountAllowed(n, "ann", quota, 4)
		if err := n.Limiter(quota).Ban(r.Context(), "bob", time.Hour); err != nil {
			r.Fatal(err)
		}
		for i := range clients {
			n.Allow(fmt.Sprint(i), stint.PerSecond(1).WithName("brief"))
			time.Sleep(100 * time.Millisecond)
		}
		if got := n.Stats().LogEntries; got > clients/4 {
			r.Errorf("the log has %d entries for %d clients, nearly all of whose usage has ended", got, clients)
		}

		peer := r.Open(r.Config(1))
		r.AwaitCluster(n, peer)
		r.CheckRemaining(6, "ann", quota, n, peer)
		for _, node := range r.Nodes {
			if s := node.Stats(); s.Bans != 1 || s.Forgiven != 0 || s.Lost != 0 {
				r.Errorf("%s: %d bans, %d events discarded and %d log records lost, want 1, 0 and 0", s.Name, s.Bans, s.Forgiven, s.Lost)
			}
		}
	})
}
