package sim

import "testing"

// A joining node gets the holds, bans and refunds that were made before or during its join.
func TestJoinTransfersHoldsBansAndRefunds(t *testing.T) {
	for _, l := range limitPerAlgorithm(100) {
		l.Keys, l.AllOperations = 2, true
		w := New(Options{Seed: 1, Nodes: 3, Limits: []Limit{l, fillerLimit}, Epoch: 1_699_999_200 * Second, Joins: true, FirstNodeReady: true, SnapshotStepKeys: 1})
		w.DiscoverAll(Millisecond)
		w.runUntilReady(t)
		first := w.Hold(0, Request{Key: 0, N: 40}, 3600*Second)
		second := w.Hold(1, Request{Key: 0, N: 20}, 3600*Second)
		w.Take(2, Request{Key: 0, N: 10})
		w.Ban(0, firstLimit, secondKey, 3600*Second)
		w.takeFillerKeys(1)
		_ = w.Run(300 * Millisecond)
		w.Settle(2, first, 15)
		w.crash(2)
		w.restart(2)
		sawTransfer := false
		w.duringTransfer(2, func(*Node) {
			sawTransfer = true
			w.Settle(0, second, 5)
			w.Hold(1, Request{Key: 0, N: 7}, 3600*Second)
			w.Return(0, Request{Key: 0, N: 3})
		})
		_ = w.Run(3 * Second)
		if !sawTransfer {
			t.Fatal("the state transfer finished in one step, want several")
		}
		checkAllRemaining(t, w, "joined", 100-15-5-10-7+3)
		for host := range w.nodes {
			if got := w.Peek(host, firstLimit, secondKey); got != 0 {
				t.Errorf("algorithm %d: got %d left of a banned key, want 0", l.Algorithm, got)
			}
		}
		if err := w.Converge(10 * Second); err != nil {
			t.Errorf("algorithm %d: %v", l.Algorithm, err)
		}
	}
}

// A join keeps the usage of an undefined limit. Either the donor lacks the limit and has only its deltas,
// or the joining node defines it during or after the transfer.
func TestJoinKeepsUsageOfUndefinedLimit(t *testing.T) {
	for _, l := range limitPerAlgorithm(100) {
		l.Without = 1 // node 1 does not define the limit
		w := twoNodesWithUsage(t, l)
		w.crash(0)
		w.restart(0) // its donor does not define the limit
		w.runUntilReady(t)
		w.checkRemaining(t, l, "from a donor without the limit", 0, 60)
		_ = w.Run(2 * Second)
		w.crash(1)
		w.restart(1) // only its donor defines the limit
		w.runUntilReady(t)
		w.Take(0, Request{Key: 0, N: 5})
		_ = w.Run(300 * Millisecond)
		w.Define(1, 0)
		w.checkRemaining(t, l, "defined later", 1, 55)
		w.crash(1)
		w.restart(1)
		sawTransfer := false
		w.duringTransfer(1, func(*Node) { sawTransfer = true; w.Define(1, 0) })
		w.runUntilReady(t)
		_ = w.Run(300 * Millisecond)
		if w.checkRemaining(t, l, "defined during the transfer", 1, 55); !sawTransfer {
			t.Error("the state transfer finished in one step, want several")
		}
	}
}

// Peers cannot parse a limit's text, as if it came from a later version. A joining node that defines
// the limit still receives its counts, whether or not the donor defines it.
func TestJoinKeepsUsageOfUnparsableLimit(t *testing.T) {
	for _, l := range limitPerAlgorithm(100) {
		l.Opaque = true
		for l.Without = range 2 {
			w := twoNodesWithUsage(t, l)
			w.crash(0)
			w.restart(0)
			w.runUntilReady(t)
			w.checkRemaining(t, l, "opaque", 0, 60)
		}
	}
}

// twoNodesWithUsage returns two nodes, of which the first has taken 40 events of l.
func twoNodesWithUsage(t *testing.T, l Limit) *World {
	w := New(Options{Seed: 1, Nodes: 2, Limits: []Limit{l, fillerLimit}, Epoch: 1_699_999_200 * Second, Joins: true, FirstNodeReady: true, SnapshotStepKeys: 1})
	w.DiscoverAll(Millisecond)
	w.runUntilReady(t)
	w.Take(0, Request{Key: 0, N: 30})
	w.takeFillerKeys(0)
	_ = w.Run(300 * Millisecond)
	w.Take(0, Request{Key: 0, N: 10})
	_ = w.Run(300 * Millisecond)
	return w
}

// checkRemaining checks the remaining events of the first key on one host.
func (w *World) checkRemaining(t *testing.T, l Limit, what string, host int, want int64) {
	t.Helper()
	if got := w.Peek(host, firstLimit, firstKey); got != want || w.err != nil {
		t.Errorf("algorithm %d, %s: got %d left, want %d; %v", l.Algorithm, what, got, want, w.err)
	}
}

// fillerLimit is a second limit, whose keys make a state transfer take several chunks.
var fillerLimit = Limit{Name: "others", Events: 100, Per: 3600 * Second, Burst: 100, Keys: 8}

// takeFillerKeys takes one event of each key of fillerLimit.
func (w *World) takeFillerKeys(host int) {
	for k := range fillerLimit.Keys {
		w.Take(host, Request{Limit: 1, Key: k, N: 1})
	}
}
