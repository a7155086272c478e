package sim

import (
	"testing"

	"github.com/stint-go/stint/internal/testkit"
)

// Takes alternate between two nodes under a limit of one per 30 s. Once a sync interval has passed,
// exactly one is allowed in 30 s, on either node.
func TestOneEventPerPeriod(t *testing.T) {
	w := New(Options{Seed: 1, Nodes: 2, Limits: []Limit{{Name: "a", Events: 1, Per: 30 * Second, Burst: 1, Keys: 1}}})
	w.DiscoverAll(Millisecond)
	w.advance(Second)

	for i := range int64(300) {
		w.After(i*Second+Millisecond, func() { w.Take(int(i%2), Request{Key: firstKey, N: 1}) })
	}
	if err := w.Run(300 * Second); err != nil {
		t.Error(err)
	}

	if got := w.keys[0].total; got != 10 {
		t.Errorf("got %d allowed in 300 s, want 10", got)
	}
}

// Five nodes allow about as much as one central bucket when they get ten takes per second for a minute, under
// a limit of three per second.
func TestSmallRateUnderOverload(t *testing.T) {
	for seed := range seeds(t, testkit.Size(2, 5, 10)) {
		w := New(Options{Seed: seed, Limits: []Limit{{Name: "a", Events: 3, Per: Second, Burst: 3, Keys: 1}}})
		w.DiscoverAll(Millisecond)
		w.advance(Second)

		w.Drive(Load{PerSecond: 10}, 60*Second)
		if err := w.Run(60 * Second); err != nil {
			t.Error(err)
		}

		if got, want := w.keys[0].total, w.keys[0].centralAllowed; got < want-1 || got > want+4 {
			t.Errorf("seed %d: got %d allowed in a minute, want a central bucket's %d, at most 1 fewer or 4 more", seed, got, want)
		}
	}
}

// One node can consume the cluster's whole budget.
func TestOneNodeGetsTheWholeLimit(t *testing.T) {
	w := New(Options{Seed: 1, Nodes: 10, Limits: []Limit{{Name: "a", Events: 100, Per: 60 * Second, Burst: 100, Keys: 1}}})
	w.DiscoverAll(Millisecond)
	w.advance(Second)

	const anyNode = 7
	if !w.Take(anyNode, Request{Key: firstKey, N: 60}) {
		t.Error("a take of 60 out of 100 was denied, want it allowed")
	}
	if err := w.Converge(Second); err != nil {
		t.Error(err)
	}
}

// Two nodes are partitioned for eight seconds, and each allows the whole limit. The delta that arrives
// afterwards exceeds the limit. It adds at most one burst of debt, and never reads as a full bucket.
func TestPartitionLeavesDebt(t *testing.T) {
	l := perSecond(10, 10)
	for _, queueFrames := range []bool{framesAreLost, framesWait} {
		w := New(Options{Seed: 1, Nodes: 2, Limits: []Limit{l}})
		w.DiscoverAll(Millisecond)
		w.advance(Second)

		w.partition(node0, node1, queueFrames)
		w.partition(node1, node0, queueFrames)
		w.Drive(Load{PerSecond: 100}, 8*Second)
		if err := w.Run(8 * Second); err != nil {
			t.Error(err)
		}
		if got := w.keys[0].total; got < 175 || got > 182 { // each side: a burst of 10, and 8 s of refill
			t.Errorf("queueFrames %v: got %d allowed on two sides, want about 2×90", queueFrames, got)
		}

		if err := w.Converge(4 * Second); err != nil {
			t.Error(err)
		}
		if w.Stats.Forgiven == 0 {
			t.Errorf("queueFrames %v: got no discarded late usage, want some", queueFrames)
		}
	}
}

// When a long partition heals, a caller waits for one burst of debt at most.
func TestHealLocksNoKeyOut(t *testing.T) {
	l := perSecond(10, 10)
	w := New(Options{Seed: 1, Nodes: 2, Limits: []Limit{l}})
	w.DiscoverAll(Millisecond)
	w.advance(Second)

	w.partition(node0, node1, framesAreLost)
	w.partition(node1, node0, framesAreLost)
	w.Drive(Load{PerSecond: 100}, 8*Second)
	w.advance(8 * Second)
	w.healPartition(node0, node1)
	w.healPartition(node1, node0)

	// Find the longest RetryAfter for one event, on either node, in the next three seconds.
	longestWait := int64(0)
	for range 3000 {
		w.advance(Millisecond)
		for _, n := range w.nodes {
			hash := n.limits[0].Hash("k0")
			longestWait = max(longestWait, n.table.Peek(n.limits[0], hash, n.now(), 1).RetryAfter)
		}
	}

	if want := 11 * int64(Second) / 10; longestWait > want || longestWait < want-200*Millisecond {
		t.Errorf("got a wait of up to %d ms, want about (burst+1)/rate, %d ms", longestWait/Millisecond, want/Millisecond)
	}
	if w.err != nil {
		t.Error(w.err)
	}
}

// A node keeps its peers' usage of a limit that it has not defined, whether or not it can parse the
// limit's text. The count is correct once it defines the limit.
func TestUndefinedLimitKeepsUsage(t *testing.T) {
	for _, opaque := range []bool{false, true} {
		l := Limit{Name: "a", Events: 100, Per: hour, Burst: 100, Keys: 2, Without: 1, Opaque: opaque} // node 2 lacks it
		w := New(Options{Seed: 1, Nodes: 3, Limits: []Limit{l}})
		w.DiscoverAll(Millisecond)

		for range 30 {
			w.After(Second, func() { w.Take(node0, Request{Key: firstKey, N: 1}) })
			w.After(2*Second, func() { w.Take(node1, Request{Key: firstKey, N: 1}) })
		}
		w.advance(3 * Second)

		w.Define(node2, firstLimit)
		for k, want := range []int64{firstKey: 100 - 2*30, secondKey: 100} {
			if got := w.Peek(node2, firstLimit, k); got != want {
				t.Errorf("opaque %v: got %d left of key %d, want %d", opaque, got, k, want)
			}
		}
		if !w.Take(node2, Request{Key: firstKey, N: 40}) || w.Take(node2, Request{Key: firstKey, N: 1}) {
			t.Errorf("opaque %v: want a take of 40 allowed and the next denied, got a different decision", opaque)
		}
		if err := w.Converge(Second); err != nil {
			t.Errorf("opaque %v: %v", opaque, err)
		}
	}
}
