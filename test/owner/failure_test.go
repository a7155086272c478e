package owner_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

func TestOwnerCrash(t *testing.T) {
	for _, size := range []int{2, 3, 10} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				nodes := r.Cluster(size)
				keys := ownedKeys(r, nodes[0], 51)
				exhausted, survivors := keys[0], nodes[1:]
				for _, l := range logins() {
					burst(r, nodes, exhausted, l, 5)
				}
				time.Sleep(20 * time.Millisecond)

				killed := time.Now()
				r.Kill(0, nodes[0])
				var recovery time.Duration
				for _, key := range keys[1:] {
					for _, l := range logins() {
						if got := burst(r, survivors, exhausted, l, 1); got.allowed != 0 {
							r.Fatalf("%s: an exhausted key allowed %d, %v after the crash", l, got.allowed, time.Since(killed))
						}
					}
					got := burst(r, survivors, key, login, 6)
					if got.allowed < 5 {
						r.Errorf("an unused key allowed only %d", got.allowed)
					}
					time.Sleep(100 * time.Millisecond)
					if got != exact {
						recovery = time.Since(killed)
					}
				}
				if r.Logf("exact again after %v", recovery); recovery > 3*time.Second {
					r.Error("want at most 3s")
				}
			})
		})
	}
}

// A frozen peer keeps its connections open and sends nothing.
func TestFrozenPeer(t *testing.T) {
	const timeout, roundTrip = 50 * time.Millisecond, 2 * time.Millisecond
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes, _ := openWithTimeout(r, 3, timeout)
		healthy, frozen := ownedKeys(r, nodes[1], 20), ownedKeys(r, nodes[2], 20)
		define(r, nodes, login)
		r.Net.Split(nodetest.IP(2))
		delayed := 0
		for i := range frozen {
			start, result := time.Now(), make(chan stint.Decision)
			go func() { result <- nodes[0].Allow(frozen[i], login) }()
			if d := nodes[0].Allow(healthy[i], login); !d.OK || d.Source == stint.SourceFallback || time.Since(start) > roundTrip {
				r.Errorf("key of a healthy peer: got %+v after %v", d, time.Since(start))
			}
			if d := <-result; !d.OK || d.Source != stint.SourceFallback || time.Since(start) > timeout {
				r.Errorf("key of the frozen peer: got %+v after %v", d, time.Since(start))
			}
			if time.Since(start) > roundTrip {
				delayed++
			}
		}
		if r.Logf("%d of %d takes waited", delayed, len(frozen)); delayed > 5 {
			r.Error("want the circuit to open after 5")
		}
		if d := nodes[0].Allow(frozen[0], login.WithName("closed").WithOnFailure(stint.FailClosed)); d.OK {
			r.Errorf("on_failure=closed: got %+v", d)
		}

		r.Net.Heal()
		r.AwaitCluster(nodes...)
		time.Sleep(2 * time.Second)
		for i, key := range frozen {
			// A request that timed out can still reach the owner and count a second time.
			got := burst(r, nodes, key, login, 5)
			if got != (outcome{allowed: 4}) && (i >= delayed || got != outcome{allowed: 3}) {
				r.Errorf("key %d after recovery: got %+v, want the remaining 4", i, got)
			}
		}
	})
}

// Each side continues from the last common count, and decisions are exact after recovery.
func TestPartition(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes := r.Cluster(5)
		check := func(when, prefix string, nodes []*stint.Node, perNode, want int) {
			r.Helper()
			for i := range 20 {
				if got := burst(r, nodes, fmt.Sprint(prefix, i), login, perNode); got != (outcome{allowed: want}) {
					r.Fatalf("%s, key %d: got %+v, want %d allowed without fallback", when, i, got, want)
				}
			}
		}
		check("before", "old", nodes[:2], 1, 2)
		r.Sync()
		r.Net.Split(nodetest.IP(0), nodetest.IP(1))
		for _, side := range [][]*stint.Node{nodes[:2], nodes[2:]} {
			r.AwaitCluster(side...)
			check("partitioned", "old", side, 5, 3)
		}
		check("partitioned", "one side", nodes[:2], 2, 4)
		r.Net.Heal()
		r.AwaitCluster(nodes...)
		check("healed", "old", nodes, 5, 0)
		check("healed", "one side", nodes, 5, 1)
		check("healed", "new", nodes, 5, 5)
	})
}
