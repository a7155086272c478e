package sim

import "testing"

// A node sees a peer's new incarnation before it detects the death of the old one, and then wrongly
// declares the new one dead. It must not treat the old one as the successor, which would free the
// new one's cursor and lose log records.
func TestFalseFailureReportAfterRestartLosesNothing(t *testing.T) {
	w := New(Options{Seed: 1, Nodes: 2, Limits: []Limit{{Name: "a", Events: 100, Per: hour, Burst: 100, Keys: 1}}})
	w.DiscoverAll(Millisecond)
	takeOne := func() {
		w.Take(node0, Request{Key: firstKey, N: 1})
		w.advance(500 * Millisecond)
	}
	takeOne()

	// Node 1 restarts, and node 0 still counts its old incarnation as alive.
	origin, old := w.nodes[0], w.nodes[1]
	old.gone = true
	w.dead = append(w.dead, old)
	restarted := w.startNode(node1, -w.now, nil)
	w.nodes[1] = restarted
	origin.breakLink(origin.links[old.id], Second)
	origin.discover(restarted)
	restarted.discover(origin)
	takeOne()

	// Node 0 wrongly declares the new incarnation dead, and discovers it again.
	origin.down(restarted)
	takeOne()
	origin.discover(restarted)
	takeOne()

	// Only now does it detect the death of the old one.
	origin.down(old)
	takeOne()
	if err := w.Converge(Second); err != nil {
		t.Error(err)
	}

	const takesBeforeRestart = 1
	if got, want := restarted.book.applied[firstKey], origin.book.allowed[firstKey]-takesBeforeRestart; got < want {
		t.Errorf("got %d events applied, want at least %d", got, want)
	}
}

// A recent delta is applied in full even if its origin was declared dead while it was in transit.
// The cap on debt must still allow for that origin.
func TestDeltaFromDeadOriginAppliesInFull(t *testing.T) {
	w := New(Options{Seed: 1, Nodes: 2, Limits: []Limit{perSecond(10, 10)}, Net: Net{Delay: 20 * Millisecond}})
	w.DiscoverAll(Millisecond)
	w.advance(2 * Second)

	w.Burst(firstLimit, firstKey, 10)
	w.advance(5 * Millisecond) // less than the network delay
	w.nodes[0].down(w.nodes[1])
	if err := w.Run(100 * Millisecond); err != nil {
		t.Error(err)
	}

	n, k := w.nodes[0], w.keys[0]
	if got := n.book.applied[firstKey]; got != 10 {
		t.Fatalf("got %d events applied, want 10", got)
	}
	if got := n.table.Stats().Forgiven; got != 0 {
		t.Errorf("got %d events discarded as late usage, want 0", got)
	}
	if got, want := n.peek(k).ResetAfter, int64(k.central.full)-w.now; got < want {
		t.Errorf("the bucket is full again in %d ms, want at least a central bucket's %d", got/Millisecond, want/Millisecond)
	}
}
