package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/stint-go/stint/internal/inside"
)

// guards collects the attempts of package authlimit. A guard has the label of its main limit.
func (c *collector) guards(ch chan<- prometheus.Metric, labels map[string]string) {
	totals := map[[2]string]int64{}
	for name, r := range inside.Of(c.node).Attempts.All() {
		guard := labels[name]
		if guard == "" {
			continue
		}
		for result, n := range map[string]int64{"right": r.Right.Load(), "wrong": r.Wrong.Load(), "denied": r.Denied.Load(), "error": r.Error.Load()} {
			totals[[2]string{guard, result}] += n
		}
	}
	for values, n := range totals {
		ch <- counter(guardAttempts, n, values[:]...)
	}
}
