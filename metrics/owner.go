package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/stint-go/stint"
)

// owner collects the metrics of owner mode.
func owner(ch chan<- prometheus.Metric, s *stint.OwnerStats) {
	ch <- counter(ownerForwarded, s.Forwarded)
	ch <- counter(ownerServed, s.Served)
	ch <- counter(ownerErrors, s.Failures)
	ch <- counter(ownerLocalDenials, s.LocalDenials)
	for policy, n := range s.Fallbacks {
		ch <- counter(ownerFallbacks, n, policy.String())
	}
	ch <- gauge(ownerPending, float64(s.Pending))
	ch <- gauge(ownerOpenCircuits, float64(s.OpenCircuits))
	if s.SharesPaused != "" {
		ch <- gauge(sharesPaused, 1, s.SharesPaused)
	}
	ch <- latency(ownerTime, s.Latency, s.LatencySum)
}
