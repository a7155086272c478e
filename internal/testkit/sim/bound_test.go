package sim

import (
	"fmt"
	"testing"

	"github.com/stint-go/stint/internal/testkit"
)

// reachableCluster returns a cluster in which the overshoot bound holds: peers are reachable and the delay is
// constant. All links are open and all limits announced.
func reachableCluster(seed uint64, nodes int, delay int64, l Limit) *World {
	w := New(Options{Seed: seed, Nodes: nodes, Limits: []Limit{l}, Net: Net{Delay: delay}, CheckFullBound: true})
	w.DiscoverAll(Millisecond)
	w.advance(2 * Second)
	return w
}

// randomCluster returns a random cluster, with traffic that may exceed its limit.
func randomCluster(seed uint64) (*World, Load) {
	w := New(Options{Seed: seed, Nodes: 1}) // only for its random source
	l := Limit{Name: "api", Events: 1 + w.rand.Int64N([]int64{10, 100, 2000}[w.rand.IntN(3)]), Per: Second, Keys: 1 + w.rand.IntN(2)}
	if w.chance(0.2) {
		l.Per = 30 * Second
	}
	l.Burst = 1 + w.rand.Int64N(2*l.Events)
	if w.chance(0.4) {
		l.Algorithm = Algorithm(w.rand.IntN(5))
		l.Events = max(l.Events, l.Burst)
	}

	// The traffic is 0.5 to 5.5 times the limit, in unequal shares per node.
	load := Load{PerSecond: min(5000, max(1, l.rate(Second)*(0.5+5*w.rand.Float64())))}
	nodes := 2 + w.rand.IntN(7)
	if w.chance(0.3) {
		load.Most = 1 + w.rand.Int64N(l.Burst/4+1)
	}
	if w.chance(0.3) {
		load.On, load.Off = w.between(10*Millisecond, Second), w.between(10*Millisecond, Second)
	}
	for range nodes {
		load.Nodes = append(load.Nodes, w.rand.ExpFloat64())
	}
	return reachableCluster(seed, nodes, w.between(50*Microsecond, 50*Millisecond), l), load
}

// runBoundSeed checks the overshoot bound after every take, in a cluster whose size and delay depend on the
// seed.
func runBoundSeed(seed uint64) (*World, error) {
	w, load := randomCluster(seed)
	w.Drive(load, 2*Second)
	w.After(w.between(0, Second), func() { w.Burst(firstLimit, firstKey, int(w.opts.Limits[0].capacity())) })
	if err := w.Run(2 * Second); err != nil {
		return w, fmt.Errorf("%d nodes, delay %d µs, %+v: %w", w.opts.Nodes, w.opts.Net.Delay/Microsecond, load, err)
	}
	return w, nil
}

// checkBoundSeed calls runBoundSeed, and reports a failure with the command that replays it.
func checkBoundSeed(t *testing.T, seed uint64) *World {
	t.Helper()
	w, err := runBoundSeed(seed)
	if err != nil {
		t.Errorf("%v\nto run only this seed: STINT_SEED=%d go test ./internal/testkit/sim -run 'TestBound$'", err, seed)
	}
	return w
}

// No take exceeds the overshoot bound in random clusters. Some seed must come close, or the bound would be
// too loose to test anything.
func TestBound(t *testing.T) {
	var sum Stats
	for seed := range seeds(t, testkit.Size(20, 60, 200)) {
		w := checkBoundSeed(t, seed)
		sum.Add(&w.Stats)
	}
	t.Logf("largest overshoot ÷ bound %.2f", sum.Nearest)
	if ranAllSeeds(t) && sum.Nearest < 0.9 {
		t.Errorf("the largest overshoot is %.2f of the bound, want at least 0.9", sum.Nearest)
	}
}

// The bound is tight: every node consumes as much as it may leave unsent, and then all get a burst at the
// same instant.
func TestBoundIsReached(t *testing.T) {
	for _, delay := range []int64{Millisecond, 20 * Millisecond} {
		const seed, nodes = 1, 5
		w := reachableCluster(seed, nodes, delay, Limit{Name: "api", Events: 100, Per: hour, Burst: 100, Keys: 1})

		// A node flushes at once when its unsent events reach remaining / (2 × nodes), here 92 / 10 = 9.
		const mostUnsent = 8
		w.After(8*Millisecond, func() { w.Burst(firstLimit, firstKey, mostUnsent) })
		w.After(40*Millisecond, func() { w.Burst(firstLimit, firstKey, 100) })
		if err := w.Run(50 * Millisecond); err != nil {
			t.Error(err)
		}

		t.Logf("delay %d ms: overshoot %.1f, bound %d", delay/Millisecond, w.Stats.Excess, w.Stats.Bound)
		if w.Stats.Nearest < 0.99 {
			t.Errorf("got %.3f of the bound, want all of it", w.Stats.Nearest)
		}
	}
}

// An urgent update waits for at most one batch interval, even if flushes and batches are out of phase.
func TestUrgentUpdateWaitsOneBatchInterval(t *testing.T) {
	testkit.Long(t)
	for name, load := range map[string]Load{
		"even":        {PerSecond: 2000},
		"90 % on one": {PerSecond: 2000, Nodes: []float64{36, 1, 1, 1, 1}},
		"on and off":  {PerSecond: 5000, On: Second, Off: Second},
	} {
		const seed, nodes, delay = 7, 5, Millisecond
		w := reachableCluster(seed, nodes, delay, perSecond(1000, 1000))
		w.Drive(load, 3*Second)
		if err := w.Run(3 * Second); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// An urgent update waits for at most one batch interval, even if a round trip lasts more batch intervals than
// the send window has frames.
func TestUrgentUpdateOverSlowLink(t *testing.T) {
	for _, nodes := range []int{2, 4} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			const seed, delay = 2, 60 * Millisecond
			w := reachableCluster(seed, nodes, delay, perSecond(1000, 1000))
			w.Drive(Load{PerSecond: 3000}, 3*Second)
			if err := w.Run(3 * Second); err != nil {
				t.Error(err)
			}
		})
	}
}
