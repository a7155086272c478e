package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/stint-go/stint"
)

// problems collects the counts of [stint.Node.Problems]. Every known kind has a series.
func (c *collector) problems(ch chan<- prometheus.Metric) {
	byKind, differing := map[string]int{}, map[string]bool{}
	for _, kind := range stint.ProblemKinds() {
		byKind[string(kind)] = 0
	}
	for _, p := range c.node.Problems() {
		byKind[label(string(p.Kind))]++
		if (p.Kind == stint.ProblemLimits || p.Kind == stint.ProblemRules) && len(differing) < c.opts.MaxPeers {
			differing[label(p.Peer)] = true
		}
	}
	for kind, n := range byKind {
		ch <- gauge(problems, float64(n), kind)
	}
	for peer := range differing {
		ch <- gauge(peerDiffers, 1, peer)
	}
}
