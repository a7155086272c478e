package cluster_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// Flushes of several log records each arrive exactly once: at a healthy peer, at one whose stream
// breaks during a flush, at one that is partitioned, and at one that joins meanwhile.
func TestLargeFlushArrivesOnce(t *testing.T) {
	testkit.Long(t)
	const keys, rounds = 12_000, 3 // 24,000 entries per flush
	nodetest.Run(t, func(r *nodetest.Rig) {
		var nodes []*stint.Node
		open := func() {
			cfg := r.Config(len(nodes))
			cfg.MaxKeys = 4 * keys
			nodes = append(nodes, r.Open(cfg))
		}
		for range 4 {
			open()
		}
		r.AwaitCluster(nodes...)
		limits := []stint.Limit{
			nodetest.NoRefill(1000),
			{Name: "window", Events: 1000, Per: 24 * time.Hour, Algorithm: stint.FixedWindow},
		}
		each := func(f func(key string, l stint.Limit)) {
			for i := 0; i < keys && !t.Failed(); i++ {
				for _, l := range limits {
					f(strconv.Itoa(i), l)
				}
			}
		}
		r.Net.Split(nodetest.IP(3))
		for round := range rounds {
			applied := nodes[2].Stats().Applied
			each(func(key string, l stint.Limit) { nodes[0].Allow(key, l) })
			for i := 0; i < 2000 && nodes[2].Stats().Applied == applied; i++ {
				time.Sleep(time.Millisecond / 2)
			}
			r.Net.BreakStreams(nodetest.IP(0), nodetest.IP(2))
			if r.Sync(); round == 1 {
				open()
			}
		}
		r.Net.Heal()
		r.AwaitCluster(nodes...)
		each(func(key string, l stint.Limit) { r.CheckRemaining(1000-rounds, key, l, nodes...) })
		for _, n := range nodes {
			if s := n.Stats(); s.Lost != 0 || s.Malformed != 0 {
				t.Errorf("%s: lost %d, malformed %d", s.Name, s.Lost, s.Malformed)
			}
		}
	})
}
