package demo

import (
	"context"
	"time"

	"github.com/stint-go/stint/internal/arrivals"
)

// watchLag samples the nodes until ctx ends, and once more then. It returns the highest replication
// lag plus the highest batch interval that any node reported, and the fewest members.
func watchLag(ctx context.Context, nodes []*demoNode) arrivals.Replication {
	var lag, gap time.Duration
	fewest := len(nodes)
	sample := func() {
		for _, n := range nodes {
			s := n.node.Stats()
			for _, m := range s.Peers {
				if !m.Self {
					lag = max(lag, m.LagMax)
				}
			}
			gap = max(gap, s.Gap)
			fewest = min(fewest, s.Nodes)
		}
	}
	tick := time.NewTicker(250 * time.Millisecond)
	defer tick.Stop()
	for {
		sample()
		select {
		case <-tick.C:
		case <-ctx.Done():
			sample()
			return arrivals.Replication{Age: lag + gap, Nodes: fewest}
		}
	}
}
