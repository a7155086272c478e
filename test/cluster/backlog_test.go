package cluster_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/engine/replica"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// backlogCluster returns three nodes that never correct each other's counts.
func backlogCluster(r *nodetest.Rig, l stint.Limit) (nodes []*stint.Node) {
	for i := range 3 {
		cfg := r.Config(i)
		cfg.Transport = configuredTransport{cfg.Transport, func(e *replica.Config) { e.SkipRepair = true }}
		nodes = append(nodes, r.Open(cfg))
		if err := nodes[i].SetLimit(l); err != nil {
			r.Fatal(err)
		}
	}
	r.AwaitCluster(nodes...)
	return nodes
}

func TestBacklogDoesNotDenyKeyUnderItsLimit(t *testing.T) {
	testkit.Long(t)
	const ms = time.Millisecond
	for _, c := range []struct {
		name, limit      string
		users            int // the first nodes; the third is partitioned
		every, partition time.Duration
		burst            int64 // taken at the third node 40 requests before healing
	}{
		{"one side", "100/min", 2, time.Second, 7 * time.Minute, 0},
		{"both sides", "100/10s", 3, 105 * ms, time.Minute, 0},
		{"after a burst", "100/10s", 2, 160 * ms, time.Minute, 90},
		{"short partition", "100/s burst=40", 3, 15 * ms, 3 * time.Second, 0},
		{"log, one side", "100/10s algorithm=sliding-log", 2, 160 * ms, time.Minute, 0},
		{"log, both sides", "100/10s algorithm=sliding-log", 3, 110 * ms, time.Minute, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				l := quota(r, c.limit+" mode=shared")
				nodes := backlogCluster(r, l)
				r.Net.Split(nodetest.IP(2))
				heal := int(c.partition / c.every)
				for i := range heal + int(20*time.Second/c.every) {
					if i == heal-40 {
						nodes[2].AllowN("k", l, c.burst)
					} else if i == heal {
						r.Net.Heal()
					}
					nodes[i%c.users].Allow("k", l)
					time.Sleep(c.every)
					for _, n := range nodes {
						if d := n.AllowN("k", l, 0); d.Remaining == 0 {
							r.Fatalf("%s denies %v after healing: %+v", n.Name(), time.Duration(i-heal)*c.every, d)
						}
					}
				}
				r.AwaitCluster(nodes...)
			})
		})
	}
}

func TestBacklogsAddUp(t *testing.T) {
	testkit.Long(t)
	type take struct {
		node  int
		n     int64
		pause time.Duration
	}
	for _, c := range []struct {
		name, limit string
		takes       []take
	}{
		{"slow bucket", "1000/720h", []take{{0, 300, time.Minute}, {2, 200, time.Second}, {1, 100, 0}}},
		{"slow log", "1000/720h algorithm=sliding-log", []take{{0, 300, time.Minute}, {2, 200, time.Second}, {1, 100, 0}}},
		{"partly refilled", "1000/1000s", []take{{0, 300, time.Minute}, {2, 200, 0}}},
		{"each refilled alone", "1000/1000s", []take{{0, 60, 0}, {1, 60, 70 * time.Second}, {2, 5, 0}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				l := quota(r, c.limit+" mode=shared")
				nodes, central := backlogCluster(r, l), r.Standalone()
				r.Net.Split(nodetest.IP(2))
				for _, take := range c.takes {
					nodes[take.node].AllowN("k", l, take.n)
					central.AllowN("k", l, take.n)
					time.Sleep(take.pause)
				}
				r.Net.Heal()
				time.Sleep(30*time.Second + time.Second/2)
				r.CheckRemaining(central.AllowN("k", l, 0).Remaining, "k", l, nodes...)
			})
		})
	}
}
