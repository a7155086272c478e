package sim

import (
	"fmt"
	"testing"
)

// BenchmarkBurst reports the table of simultaneous bursts in docs/guarantees.md: how much a cluster
// allows, relative to one central bucket, when each node gets a whole burst at random times within a short span.
func BenchmarkBurst(b *testing.B) {
	const burst, starts = 100, 20
	for _, nodes := range []int{3, 5, 10, 30} {
		for _, ms := range []int64{0, 5, 20, 100} {
			b.Run(fmt.Sprintf("nodes=%d/ms=%d", nodes, ms), func(b *testing.B) {
				var ratio float64
				for start := range int64(starts) {
					w := inTouch(uint64(start), nodes, Millisecond, perSecond(burst, burst))
					for i := range nodes * burst {
						at := start*5*Millisecond + w.rand.Int64N(ms*Millisecond+1)
						w.After(at, func() { w.Take(i%nodes, Ask{0, 0, 1}) })
					}
					if err := w.Run(Second / 4); err != nil {
						b.Fatal(err)
					}
					ratio += float64(w.keys[0].total) / float64(w.keys[0].granted) / starts
				}
				b.ReportMetric(0, "ns/op")
				b.ReportMetric(ratio, "×central")
			})
		}
	}
}
