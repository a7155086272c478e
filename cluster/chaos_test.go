package cluster

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit"
)

// Under random network faults and restarts, each member's events stay in order, and
// all links recover once the faults stop.
func TestChaos(t *testing.T) {
	testkit.Long(t)
	skipIfShort(t)
	const size, rounds = 5, 25
	for seed := range testkit.Seeds(t, testkit.Size(1, 3, 20)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			withNetwork(t, func(env *testNetwork) {
				encrypted := seed%2 == 1
				if encrypted {
					env.keys = [][]byte{clusterKey(1), clusterKey(2)}
				}
				rng := rand.New(rand.NewPCG(seed, 0))
				env.net.SetFaults(memnet.Faults{Loss: 0.02, Duplicate: 0.05, Reorder: 0.05, Delay: time.Millisecond, Jitter: 5 * time.Millisecond})

				ip := func(i int) string { return fmt.Sprintf("10.0.0.%d", i+1) }
				nodes := make([]*node, size)
				start := func(i, generation int) {
					incarnation := uint64(100*generation + i + 1)
					nodes[i] = env.start(fmt.Sprint("n", i), ip(i), incarnation, ip(0), ip(1))
				}
				for i := range nodes {
					start(i, 0)
				}

				for round := range rounds {
					i, j := rng.IntN(size), rng.IntN(size)
					switch rng.IntN(7) {
					case 0:
						env.net.Split(ip(i))
					case 1:
						env.net.Split(ip(i), ip(j))
					case 2:
						env.net.Cut(ip(i), ip(j)) // one direction only
					case 3:
						env.net.BreakStreams(ip(i), ip(j))
					case 4:
						env.net.Heal()
					case 5:
						nodes[i].kill()
						start(i, round+1)
					case 6:
						if encrypted { // the primary key alternates by round
							nodes[i].SetKeys([][]byte{clusterKey(byte(1 + round%2)), clusterKey(byte(2 - round%2))})
						}
					}
					time.Sleep(time.Duration(rng.Int64N(int64(5 * time.Second))))
				}

				env.net.Heal()
				env.net.SetFaults(memnet.Faults{Delay: time.Millisecond})
				env.waitFor(30*time.Second, "all are linked", func() bool {
					for _, n := range nodes {
						var others []uint64
						for _, o := range nodes {
							if o != n {
								others = append(others, o.self.Incarnation)
							}
						}
						if !n.linkedTo(others...) {
							return false
						}
					}
					return true
				})
				for _, n := range nodes {
					n.checkEventOrder(env)
				}
			})
		})
	}
}

// checkEventOrder checks that each member's events come in the order that [Event] documents: its link opens
// only while it is up, and closes before it goes down.
func (n *node) checkEventOrder(env *testNetwork) {
	n.mu.Lock()
	defer n.mu.Unlock()
	type memberState struct{ up, link bool }
	members := map[uint64]*memberState{}
	for i, e := range n.events {
		c := members[e.Member.Incarnation]
		if c == nil {
			c = &memberState{}
			members[e.Member.Incarnation] = c
		}
		ok := false
		switch e.Kind {
		case MemberUp:
			ok, c.up = !c.link, true // repeats if the member's address changes
		case MemberDown:
			ok, c.up = c.up && !c.link, false
		case LinkUp:
			ok, c.link = c.up && !c.link, true
		case LinkDown:
			ok, c.link = c.link, false
		}
		if !ok {
			env.Errorf("%s: event %d, %s %s, is out of order; want member up, link up, link down, member down", n.cfg.Name, i, e.Kind, e.Member.Name)
		}
	}
}
