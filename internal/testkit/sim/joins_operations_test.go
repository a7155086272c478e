package sim

import "testing"

// A joining node gets the holds, bans and refunds that were made before or during its join.
func TestJoinTransfersHoldsBansAndRefunds(t *testing.T) {
	for _, l := range limitPerAlgorithm(100) {
		l.Keys, l.AllOperations = 2, true
		w := New(Options{Seed: 1, Nodes: 3, Limits: []Limit{l, fillerLimit}, Epoch: startOfHour, Joins: true, FirstNodeReady: true, SnapshotStepKeys: 1})
		w.DiscoverAll(Millisecond)
		w.runUntilReady(t)

		first := w.Hold(node0, Request{Key: firstKey, N: 40}, hour)
		second := w.Hold(node1, Request{Key: firstKey, N: 20}, hour)
		w.Take(node2, Request{Key: firstKey, N: 10})
		w.Ban(node0, firstLimit, secondKey, hour)
		w.takeFillerKeys(node1)
		w.advance(timeToReplicate)
		w.Settle(node2, first, 15)

		w.crash(node2)
		w.restart(node2)
		sawTransfer := false
		w.duringTransfer(node2, func(*Node) {
			sawTransfer = true
			w.Settle(node0, second, 5)
			w.Hold(node1, Request{Key: firstKey, N: 7}, hour)
			w.Return(node0, Request{Key: firstKey, N: 3})
		})
		w.advance(3 * Second)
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

		w.crash(node0)
		w.restart(node0) // its donor does not define the limit
		w.runUntilReady(t)
		w.checkRemaining(t, l, "from a donor without the limit", node0, 100-40)
		w.advance(2 * Second)

		w.crash(node1)
		w.restart(node1) // only its donor defines the limit
		w.runUntilReady(t)
		w.Take(node0, Request{Key: firstKey, N: 5})
		w.advance(timeToReplicate)
		w.Define(node1, firstLimit)
		w.checkRemaining(t, l, "defined later", node1, 100-40-5)

		w.crash(node1)
		w.restart(node1)
		sawTransfer := false
		w.duringTransfer(node1, func(*Node) { sawTransfer = true; w.Define(node1, firstLimit) })
		w.runUntilReady(t)
		w.advance(timeToReplicate)
		if w.checkRemaining(t, l, "defined during the transfer", node1, 100-40-5); !sawTransfer {
			t.Error("the state transfer finished in one step, want several")
		}
	}
}

// Peers cannot parse a limit's text, as if it came from a later version. A joining node that defines
// the limit still receives its counts, whether or not the donor defines it.
func TestJoinKeepsUsageOfUnparsableLimit(t *testing.T) {
	for _, l := range limitPerAlgorithm(100) {
		l.Opaque = true
		for l.Without = range 2 { // with 1, the donor does not define the limit
			w := twoNodesWithUsage(t, l)
			w.crash(node0)
			w.restart(node0)
			w.runUntilReady(t)
			w.checkRemaining(t, l, "opaque", node0, 100-40)
		}
	}
}

// twoNodesWithUsage returns two nodes, of which the first has taken 40 events of l.
func twoNodesWithUsage(t *testing.T, l Limit) *World {
	w := New(Options{Seed: 1, Nodes: 2, Limits: []Limit{l, fillerLimit}, Epoch: startOfHour, Joins: true, FirstNodeReady: true, SnapshotStepKeys: 1})
	w.DiscoverAll(Millisecond)
	w.runUntilReady(t)
	w.Take(node0, Request{Key: firstKey, N: 30})
	w.takeFillerKeys(node0)
	w.advance(timeToReplicate)
	w.Take(node0, Request{Key: firstKey, N: 10})
	w.advance(timeToReplicate)
	return w
}

// checkRemaining checks the remaining events of the first key on one host.
func (w *World) checkRemaining(t *testing.T, l Limit, what string, host int, want int64) {
	t.Helper()
	if got := w.Peek(host, firstLimit, firstKey); got != want || w.err != nil {
		t.Errorf("algorithm %d, %s: got %d left, want %d; %v", l.Algorithm, what, got, want, w.err)
	}
}
