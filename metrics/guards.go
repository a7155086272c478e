package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/inside"
)

// guards collects the attempts of package authlimit. A guard has the label of its main limit.
func (c *collector) guards(ch chan<- prometheus.Metric, limits []stint.LimitStats) {
	byGuard, totals := inside.Of(c.node).Attempts.All(), map[[2]string]int64{}
	for i := range limits {
		guard, r := limits[i].Name, byGuard[limits[i].Name]
		if r == nil {
			continue
		}
		if limits[i].Number > c.opts.MaxLimits {
			guard = Other
		}
		for result, n := range map[string]int64{"right": r.Right.Load(), "wrong": r.Wrong.Load(), "denied": r.Denied.Load(), "error": r.Error.Load()} {
			totals[[2]string{guard, result}] += n
		}
	}
	for labels, n := range totals {
		ch <- counter(guardAttempts, n, labels[:]...)
	}
}
