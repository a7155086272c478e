package cluster_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// Usage that was dropped for a dead peer is a loss only if that peer returns.
func TestDiscardedUsageCountsOnlyIfThePeerReturns(t *testing.T) {
	for name, returns := range map[string]bool{"replaced": false, "partitioned": true} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				open := func(i int) *stint.Node {
					cfg := r.Config(i)
					cfg.PartitionMemory = 20 * time.Second
					return r.Open(cfg)
				}
				a, b := open(0), open(1)
				r.AwaitCluster(a, b)
				a.Allow("ann", stint.PerDay(1000).WithName("quota"))
				r.Sync()
				if returns {
					r.Net.Split(nodetest.IP(1))
				} else {
					r.Kill(1, b)
					open(2)
				}
				taken := nodetest.CountAllowed(a, "ann", stint.PerSecond(10).WithMode(stint.Shared).WithName("burst"), 7)
				time.Sleep(90 * time.Second)
				s := a.Stats()
				if s.Forgiven != 0 {
					r.Errorf("%d events count as discarded while only a dead peer lacks them", s.Forgiven)
				}
				for _, m := range s.Peers {
					if m.Name == b.Name() && (m.State != "dead" || m.Lag != 0 || m.LagMax != 0) {
						r.Errorf("got %+v, want a dead member without lag", m)
					}
				}
				if returns {
					r.Net.Heal()
					r.Eventually(2*time.Minute, "the peer is back", func() bool { return a.Stats().Nodes == 2 && nodetest.InSync(a) })
					if got := a.Stats().Forgiven; got != taken {
						r.Errorf("%d events count as discarded after the peer returned, want %d", got, taken)
					}
				}
			})
		})
	}
}
