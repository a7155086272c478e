package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/stint-go/stint"
)

// store collects the strict store's metrics.
func store(ch chan<- prometheus.Metric, s *stint.StrictStats) {
	count := func(d *prometheus.Desc, n int64, label ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(n), label...)
	}
	gauge := func(d *prometheus.Desc, v float64) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v)
	}
	for cause, n := range s.Failures {
		count(storeErrors, n, cause.String())
	}
	for choice, n := range s.Fallbacks {
		count(storeFell, n, choice.String())
	}
	count(storeUnpaid, s.Unpaid)
	gauge(storeAway, number(s.Away))
	gauge(storeOwed, float64(s.Owed))
	gauge(storeOwedKeys, float64(s.OwedKeys))
	ch <- latency(s)
}

func latency(s *stint.StrictStats) prometheus.Metric {
	buckets, total := map[float64]uint64{}, uint64(0)
	for _, b := range s.Latency {
		if total = uint64(b.Count); b.UpTo != stint.Never {
			buckets[seconds(b.UpTo)] = total
		}
	}
	return prometheus.MustNewConstHistogram(storeTime, total, seconds(s.LatencySum), buckets)
}
