package cluster_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// memberlist gossips every 200 ms. These tests fail if a join or a leave waits for that timer.

func TestJoinIsAnnouncedAtOnce(t *testing.T) {
	for _, size := range []int{3, 6} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				r.Cluster(size - 1)
				time.Sleep(3 * time.Second) // until the gossip about earlier joins has ended

				r.Open(r.Config(size - 1))
				time.Sleep(20 * time.Millisecond)
				for _, n := range r.Nodes {
					if got := n.Stats().Nodes; got != size {
						r.Errorf("%s counts %d nodes, want %d", n.Name(), got, size)
					}
				}
			})
		})
	}
}

// Stop must still wait for one probe interval of 200 ms, in which memberlist's goroutines end.
func TestStopWaitsForNoGossip(t *testing.T) {
	for _, size := range []int{2, 3, 10} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				nodes := r.Cluster(size)
				time.Sleep(3 * time.Second)

				start := time.Now()
				nodes[0].Stop()
				if took := time.Since(start); took > 250*time.Millisecond {
					r.Errorf("Stop took %v, want at most 250 ms", took)
				}
				for _, n := range nodes[1:] {
					for _, m := range n.Members() {
						if m.Name == nodes[0].Name() && m.State != "left" {
							r.Errorf("%s lists the node as %s, want left", n.Name(), m.State)
						}
					}
				}
			})
		})
	}
}
