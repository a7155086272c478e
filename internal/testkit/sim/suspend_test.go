package sim

import "testing"

// Some nodes are suspended across the end of a window, while the others keep running. A sleeper must renew the key, and
// repair must not bring its old usage back to the others. Two lagging clocks of three are left out: to the third node, they are
// a step back and its correction, which carry usage over.
func TestWindowEndsDuringSuspend(t *testing.T) {
	const period, pause = 2 * minute, 150 * Second
	for _, tt := range []struct {
		nodes, sleepers int
		lag             int64 // for how long a sleeper's wall clock still has the old time
	}{
		{1, 1, 0}, {2, 1, 0}, {2, 2, 0}, {3, 1, 0}, {3, 2, 0}, {3, 3, 0},
		{1, 1, 3 * Second}, {2, 1, 3 * Second}, {2, 2, 3 * Second}, {3, 1, 3 * Second}, {3, 3, 3 * Second},
		{3, 1, 20 * Second},
	} {
		l := Limit{Name: "a", Events: clockBudget, Per: period, Keys: 2, Algorithm: FixedWindow}
		w := New(Options{Seed: 1, Nodes: tt.nodes, Limits: []Limit{l}, Joins: true, FirstNodeReady: true, Epoch: startOfHour})
		w.DiscoverAll(Millisecond)
		w.advance(3 * Second)
		w.exhaust(node0, firstLimit, firstKey)
		w.advance(Second)

		for host := range tt.sleepers {
			w.nodes[host].suspend(pause)
			if tt.lag > 0 {
				w.SetWall(host, -pause)
				w.After(pause+tt.lag, func() { w.SetWall(host, pause) })
			}
		}
		w.advance(pause + 15*Second)

		for _, n := range w.nodes {
			if left := w.Peek(n.host, firstLimit, firstKey); left != clockBudget || w.err != nil {
				t.Errorf("%+v: %v has %d left, want %d; error: %v", tt, n, left, clockBudget, w.err)
			}
		}
	}
}

// In these seeds, cluster time follows a wrong step forward only after a second fault. Keys that are used up afterwards stay so.
func TestLateJumpAfterWrongStepGivesOneBudget(t *testing.T) {
	for _, seed := range []uint64{978, 1488} {
		if err := runClockSeed(seed, traceOutput()); err != nil {
			t.Error(err)
		}
	}
}
