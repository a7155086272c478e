package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/stint-go/stint"
)

// store collects the strict store's metrics.
func store(ch chan<- prometheus.Metric, s *stint.StrictStats) {
	for cause, n := range s.Failures {
		ch <- counter(storeErrors, n, cause.String())
	}
	for choice, n := range s.Fallbacks {
		ch <- counter(storeFell, n, choice.String())
	}
	ch <- counter(storeUnpaid, s.Unpaid)
	ch <- gauge(storeAway, number(s.Away))
	ch <- gauge(storeOwed, float64(s.Owed))
	ch <- gauge(storeOwedKeys, float64(s.OwedKeys))
	ch <- latency(storeTime, s.Latency, s.LatencySum)
}

func gauge(d *prometheus.Desc, v float64, labels ...string) prometheus.Metric {
	return prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
}

func counter(d *prometheus.Desc, n int64, labels ...string) prometheus.Metric {
	return prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(n), labels...)
}

func latency(d *prometheus.Desc, cumulative []stint.LatencyBucket, sum time.Duration) prometheus.Metric {
	buckets, total := map[float64]uint64{}, uint64(0)
	for _, b := range cumulative {
		if total = uint64(b.Count); b.UpTo != stint.Never {
			buckets[b.UpTo.Seconds()] = total
		}
	}
	return prometheus.MustNewConstHistogram(d, total, sum.Seconds(), buckets)
}
