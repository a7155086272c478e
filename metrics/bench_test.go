package metrics_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/metrics"
)

// A take with metrics registered, and scraped between the turns, against one without, by
// turns; what counts is the median ratio.
func BenchmarkTakeWithMetrics(b *testing.B) {
	for name, l := range map[string]stint.Limit{
		"allowed": {Name: "plenty", Events: 1e9, Per: time.Second, Burst: 1e9}, "denied": stint.Blocked().WithName("shut"),
	} {
		b.Run(name, func(b *testing.B) {
			with, without := alone(b), alone(b)
			r := prometheus.NewRegistry()
			r.MustRegister(metrics.New(with, nil))
			run := func(n *stint.Node) time.Duration {
				lim, start := n.Limiter(l), time.Now()
				for range 20_000 {
					lim.Allow("user:12345")
				}
				return time.Since(start)
			}
			var ratios []float64
			for b.Loop() {
				if _, err := r.Gather(); err != nil {
					b.Fatal(err)
				}
				ratios = append(ratios, float64(run(with))/float64(run(without)))
			}
			slices.Sort(ratios)
			b.ReportMetric(ratios[len(ratios)/2], "with/without")
		})
	}
}

// What one scrape costs, with a hundred limits.
func BenchmarkScrape(b *testing.B) {
	n := alone(b)
	for i := range 100 {
		n.Allow("ann", stint.PerHour(10).WithName(fmt.Sprint("limit", i)))
	}
	r := prometheus.NewRegistry()
	r.MustRegister(metrics.New(n, nil))
	b.ReportAllocs()
	for b.Loop() {
		if _, err := r.Gather(); err != nil {
			b.Fatal(err)
		}
	}
}
