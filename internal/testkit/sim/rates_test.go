package sim

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stint-go/stint/internal/testkit"
)

// rateCase is one workload in the table that TestRates prints. It compares the cluster with one central
// bucket, at delays of 1 ms and 20 ms.
type rateCase struct {
	name     string
	limit    Limit
	load     Load
	duration int64
	burst    int // takes on every node at once, instead of a load

	rateOnly bool // see Options.RateOnly

	wantAt1ms, wantAt20ms, tolerance float64 // allowed events, relative to a central bucket
}

// In the names, b1000 is a burst of 1000, and 2× is traffic at twice the limit.
var rateCases = []rateCase{
	{
		name: "1000/s b1000, even, 2×", limit: perSecond(1000, 1000), load: Load{PerSecond: 2000, Even: true},
		duration: 10 * Second, wantAt1ms: 0.996, wantAt20ms: 0.996, tolerance: 0.007,
	},
	{
		name: "the same, 5×", limit: perSecond(1000, 1000), load: Load{PerSecond: 5000, Even: true}, duration: 5 * Second,
		wantAt1ms: 1, wantAt20ms: 1.004, tolerance: 0.007,
	},
	{
		name: "90 % on one node, 2×", limit: perSecond(1000, 1000),
		load: Load{PerSecond: 2000, Nodes: []float64{36, 1, 1, 1, 1}}, duration: 5 * Second, wantAt1ms: 1, wantAt20ms: 1,
		tolerance: 0.007,
	},
	{
		name: "3/s at 10/s", limit: perSecond(3, 3), load: Load{PerSecond: 10}, duration: 60 * Second, wantAt1ms: 1,
		wantAt20ms: 1, tolerance: 0.03,
	},
	{
		name: "10/s at 100/s", limit: perSecond(10, 10), load: Load{PerSecond: 100}, duration: 30 * Second, wantAt1ms: 1,
		wantAt20ms: 1, tolerance: 0.03,
	},
	{
		name: "on/off, 5×", limit: perSecond(1000, 1000), load: Load{PerSecond: 5000, On: Second, Off: Second},
		duration: 6 * Second, wantAt1ms: 1, wantAt20ms: 1.01, tolerance: 0.02,
	},
	{
		name: "100 takes on each at once, b100", limit: perSecond(100, 100), load: Load{}, duration: Second, burst: 100,
		wantAt1ms: 5, wantAt20ms: 5, tolerance: 0.01,
	},
	{
		name: "the same within 5 ms", limit: perSecond(100, 100), load: Load{PerSecond: 100_000, Even: true},
		duration: 5 * Millisecond, wantAt1ms: 2.25, wantAt20ms: 5, tolerance: 0.3,
	},
	{
		name: "10,000/s b10, 2×", limit: perSecond(10_000, 10), load: Load{PerSecond: 20_000}, duration: Second,
		wantAt1ms: 0.944, wantAt20ms: 0.797, tolerance: 0.1,
	},
}

// The long-run rate is that of one central bucket under any traffic pattern, and the overshoot bound holds
// at every take. A simultaneous burst on all nodes stays within its bound, which is then large.
func TestRates(t *testing.T) {
	testkit.Long(t)
	var table strings.Builder
	fmt.Fprintf(&table, "\n%-32s %28s %28s\n", "", "delay 1 ms", "delay 20 ms")
	for _, r := range rateCases {
		if testkit.Size(true, false, false) { // the quick size
			r.duration = max(r.duration/10, min(r.duration, Second))
			r.tolerance = max(r.tolerance, 0.1)
		}
		fmt.Fprintf(&table, "%-32s", r.name)
		for _, c := range []struct {
			delay int64
			want  float64
		}{{Millisecond, r.wantAt1ms}, {20 * Millisecond, r.wantAt20ms}} {
			const seed = 7
			w, err := r.run(seed, c.delay, Mutant{})
			if err != nil {
				t.Errorf("%s, delay %d ms: %v", r.name, c.delay/Millisecond, err)
			}

			k := w.keys[0]
			got := float64(k.total) / float64(k.centralAllowed)
			fmt.Fprintf(&table, "   %6.3f excess %4.0f of %4d", got, w.Stats.Excess, w.Stats.Bound)
			if got < c.want-r.tolerance || got > c.want+r.tolerance {
				t.Errorf("%s, delay %d ms: got %.3f of a central bucket, want %.3f ± %.3f", r.name, c.delay/Millisecond, got, c.want, r.tolerance)
			}
		}
		table.WriteByte('\n')
	}
	t.Log(table.String())
}

// run runs the workload on five nodes with the given one-way delay, and checks the long-run rate.
func (r rateCase) run(seed uint64, delay int64, mutant Mutant) (*World, error) {
	w := New(Options{Seed: seed, Limits: []Limit{r.limit}, Net: Net{Delay: delay}, CheckFullBound: true, RateOnly: r.rateOnly, Mutant: mutant})
	w.DiscoverAll(Millisecond)
	if err := w.Run(2 * Second); err != nil {
		return w, err
	}

	began := w.now
	if r.burst > 0 {
		w.Burst(firstLimit, firstKey, r.burst)
	} else {
		w.Drive(r.load, r.duration)
	}
	if err := w.Run(r.duration); err != nil {
		return w, err
	}
	return w, w.checkRate(w.keys[0], began)
}
