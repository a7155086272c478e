package sim

import "testing"

// A node sees a peer's new incarnation before it detects the death of the old one, and then wrongly
// declares the new one dead. It must not treat the old one as the successor, which would free the
// new one's cursor and lose log records.
func TestFalseFailureReportAfterRestartLosesNothing(t *testing.T) {
	w := New(Options{Seed: 1, Nodes: 2, Limits: []Limit{{Name: "a", Events: 100, Per: 3600 * Second, Burst: 100, Keys: 1}}})
	w.DiscoverAll(Millisecond)
	takeOne := func() {
		w.Take(0, Request{Key: 0, N: 1})
		_ = w.Run(500 * Millisecond)
	}
	takeOne()
	a, old := w.nodes[0], w.nodes[1]
	old.gone = true
	w.dead = append(w.dead, old)
	restarted := w.startNode(1, -w.now, nil)
	w.nodes[1] = restarted
	a.breakLink(a.links[old.id], Second)
	a.meet(restarted)
	restarted.meet(a)
	takeOne()
	a.down(restarted)
	takeOne()
	a.meet(restarted)
	takeOne()
	a.down(old)
	takeOne()
	if err := w.Converge(Second); err != nil {
		t.Error(err)
	}
	if got, want := restarted.book.applied[0], a.book.allowed[0]-1; got < want {
		t.Errorf("got %d events applied, want at least %d", got, want)
	}
}

// A recent delta is applied in full even if its origin was declared dead while it was in transit.
// The cap on debt must still allow for that origin.
func TestDeltaFromDeadOriginAppliesInFull(t *testing.T) {
	w := New(Options{Seed: 1, Nodes: 2, Limits: []Limit{perSecond(10, 10)}, Net: Net{Delay: 20 * Millisecond}})
	w.DiscoverAll(Millisecond)
	_ = w.Run(2 * Second)
	w.Burst(firstLimit, firstKey, 10)
	_ = w.Run(5 * Millisecond)
	w.nodes[0].down(w.nodes[1])
	if err := w.Run(100 * Millisecond); err != nil {
		t.Error(err)
	}
	n, k := w.nodes[0], w.keys[0]
	if got := n.book.applied[0]; got != 10 {
		t.Fatalf("got %d events applied, want 10", got)
	}
	if got := n.table.Stats().Forgiven; got != 0 {
		t.Errorf("got %d events discarded as late usage, want 0", got)
	}
	if got, want := n.peek(k).ResetAfter, int64(k.central.full)-w.now; got < want {
		t.Errorf("the bucket is full again in %d ms, want at least a central bucket's %d", got/Millisecond, want/Millisecond)
	}
}
