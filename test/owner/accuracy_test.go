package owner_test

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// TestRegionsAccuracy offers one key three times its limit, evenly over the nodes, and compares
// what the cluster allows with what a single node does, and with the table below, which the godoc of stint.Shared
// summarizes.
//
// Six nodes in three regions enforce 100/s for 10 s of virtual time. With STINT_SWEEP=1 and -v, the test prints
// the accuracy and latency of shared and owner mode. The figures vary by a point or two between runs. Owner
// mode allows 100 to 103 %; the excess is the takes that are still in flight at the end.
func TestRegionsAccuracy(t *testing.T) {
	testkit.Sweep(t)
	// What shared mode allows, as a percentage of an exact limiter, by the round trip between regions.
	for _, c := range []struct {
		roundTrip time.Duration
		percent   map[string]float64
	}{
		{70 * time.Millisecond, map[string]float64{"token-bucket": 100, "leaky-bucket": 100, "fixed-window": 110, "sliding-window": 104, "sliding-log": 109}},
		{160 * time.Millisecond, map[string]float64{"token-bucket": 100, "leaky-bucket": 101, "fixed-window": 120, "sliding-window": 115, "sliding-log": 107}},
		{280 * time.Millisecond, map[string]float64{"token-bucket": 101, "leaky-bucket": 100, "fixed-window": 132, "sliding-window": 115, "sliding-log": 114}},
	} {
		checkRegionsAccuracy(t, c.roundTrip, c.percent)
	}
}

// checkRegionsAccuracy runs one round trip. documented has shared mode's percentage for each algorithm.
func checkRegionsAccuracy(t *testing.T, roundTrip time.Duration, documented map[string]float64) {
	const tolerance = 3 // percentage points, because no seed fixes the nodes' jitter
	const perSecond, seconds = 100, 10
	type row struct {
		limit     stint.Limit
		allowed   int
		latencies []time.Duration
	}
	inRegions(t, []time.Duration{roundTrip}, nil, func(r *regions) {
		central := r.Standalone()
		var rows []*row
		for _, mode := range []stint.Mode{stint.Shared, stint.Owner} {
			for _, a := range nodetest.Algorithms {
				l := stint.PerSecond(perSecond).WithAlgorithm(a).WithMode(mode).WithName(fmt.Sprint(mode, "-", a))
				rows = append(rows, &row{limit: l})
				define(r.Rig, r.nodes, l)
			}
		}
		time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(2 * time.Second)))
		var mu sync.Mutex
		var wg sync.WaitGroup
		want := make([]int64, len(rows))
		for i := range 3 * perSecond * seconds {
			for j, row := range rows {
				want[j] += nodetest.CountAllowed(central, "k", row.limit, 1)
				wg.Go(func() {
					start := time.Now()
					d := r.nodes[i%len(r.nodes)].Allow("k", row.limit)
					mu.Lock()
					defer mu.Unlock()
					if d.Source == stint.SourceFallback {
						r.Errorf("%s: fallback", row.limit)
					}
					if d.OK {
						row.allowed++
					}
					row.latencies = append(row.latencies, time.Since(start))
				})
			}
			time.Sleep(time.Second / (3 * perSecond))
		}
		wg.Wait()
		for j, row := range rows {
			slices.Sort(row.latencies)
			percent, n := 100*float64(row.allowed)/float64(want[j]), len(row.latencies)
			r.Logf("| %v | %v | %v | %.1f %% | median %v | p99 %v |", r.roundTrip, row.limit.Mode, row.limit.Algorithm, percent,
				row.latencies[n/2].Round(time.Millisecond), row.latencies[n*99/100].Round(time.Millisecond))
			recorded := documented[row.limit.Algorithm.String()]
			if row.limit.Mode == stint.Shared && math.Abs(percent-recorded) > tolerance {
				r.Errorf("%s allowed %.1f %% of what one node does, but the table says %v", row.limit, percent, recorded)
			}
			// Takes in flight at the end reach the owner up to half a round trip later.
			if row.limit.Mode == stint.Owner && (percent < 97 || percent > 106) {
				r.Errorf("%s allowed %.1f %% of what one node does", row.limit, percent)
			}
		}
	})
}
