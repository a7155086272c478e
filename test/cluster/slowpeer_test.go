package cluster_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// A peer that stalls, disconnects or flaps does not delay other peers. Its backlog is one
// entry per key plus those in flight.
func TestBadPeersDelayNobody(t *testing.T) {
	testkit.Long(t)
	const keys = 200
	for name, fault := range map[string]func(r *nodetest.Rig, step int){
		"stalls": func(r *nodetest.Rig, step int) { // indirect probes through n3 keep it alive
			if step == 0 {
				r.Net.Cut(nodetest.IP(2), nodetest.IP(0))
				r.Net.Cut(nodetest.IP(2), nodetest.IP(1))
			}
		},
		"breaks": func(r *nodetest.Rig, _ int) {
			r.Net.BreakStreams(nodetest.IP(0), nodetest.IP(2))
			r.Net.BreakStreams(nodetest.IP(1), nodetest.IP(2))
		},
		"flaps": func(r *nodetest.Rig, step int) {
			if r.Net.Heal(); step/7%2 == 0 {
				r.Net.Split(nodetest.IP(2))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				nodes, worst := r.Cluster(4), 0
				api := stint.PerDay(1_000_000).WithName("api")
				api.Algorithm = stint.FixedWindow
				for step := range 100 {
					fault(r, step)
					for i := range keys {
						nodes[0].Allow(fmt.Sprint("key", i), api)
					}
					time.Sleep(105 * time.Millisecond) // the sync interval plus network delay
					want := int64(999_999 - step)
					r.CheckRemaining(want, "key0", api, nodes[1], nodes[3])
					r.CheckRemaining(want, fmt.Sprint("key", keys-1), api, nodes[1], nodes[3])
					worst = max(worst, nodes[0].Members()[2].Backlog)
					// One send window in flight, plus the merged entries since.
					if s := nodes[0].Stats(); s.LogEntries > 18*keys {
						t.Fatalf("step %d: got %d entries in the log for %d keys", step, s.LogEntries, keys)
					}
				}
				if worst < keys {
					t.Errorf("backlog peaked at %d: the injected fault had no effect", worst)
				}
				r.Net.Heal()
				r.AwaitCluster(nodes...)
				for i := range keys {
					r.CheckRemaining(999_900, fmt.Sprint("key", i), api, nodes...)
				}
				for _, n := range nodes {
					if s := n.Stats(); s.Lost != 0 || s.LogEntries != 0 {
						t.Errorf("%s: lost %d, %d log entries, want none", s.Name, s.Lost, s.LogEntries)
					}
				}
			})
		})
	}
}
