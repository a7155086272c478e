package gossip

import "testing"

// A new incarnation of a name frees the dead one's cursor, but only when its own
// WELCOME has stated its numbers.
func TestNewIncarnationFreesTheOldCursor(t *testing.T) {
	for _, late := range []bool{false, true} { // the old one's death is noticed last
		w, a, b := newPair(t)
		a.closeStream(b)
		if !late {
			a.markDead(b)
		}
		w.crash(b)
		a.consume(1, 2, 3)
		c := w.addNode("b")
		c.markAlive(a)
		a.markAlive(c)
		a.openStream(c)
		w.deliverAll(w.intercept(sentBy(a, kindHello)))
		if got := len(a.links); got != 2 {
			t.Fatalf("late %v: got %d cursors before the WELCOME, want 2", late, got)
		}
		w.runUntilIdle()
		if late {
			if got := len(a.links); got != 2 {
				t.Fatalf("got %d cursors while both count as alive, want 2", got)
			}
			a.markDead(b)
		}
		if entries, _ := a.Size(); len(a.links) != 1 || entries != 0 {
			t.Errorf("late %v: got %d cursors and %d entries, want 1 and 0", late, len(a.links), entries)
		}
		if !hasSums(c.appliedFrom[a.id].sums, 1, 2, 3) {
			t.Errorf("late %v: the new incarnation got %v, want 1, 2 and 3", late, c.appliedFrom[a.id].sums)
		}
	}
}

// A membership event for a new incarnation is not a WELCOME. That node may never send one, and
// the old one may not be dead.
func TestOldCursorStaysUntilTheNewIncarnationSpeaks(t *testing.T) {
	w, a, b := newPair(t)
	a.consume(1)
	c := w.addNode("b")
	a.markAlive(c)
	a.closeStream(b)
	a.markDead(b)
	if got := len(a.links); got != 2 {
		t.Errorf("got %d cursors, want 2", got)
	}
	a.markDead(c)
	a.markAlive(b)
	a.openStream(b)
	w.runUntilIdle()
	if n, _ := b.Number(a.id); n != 1 || b.Lost() != 0 {
		t.Errorf("after the old incarnation returned: got applied number %d, lost %d; want 1, 0", n, b.Lost())
	}
}

// hasSums reports whether key i of limit 1 has the sum want[i], for each i.
func hasSums(sums map[windowKey]int64, want ...int64) bool {
	for i, v := range want {
		if sums[bucketKey(1, uint64(i))] != v {
			return false
		}
	}
	return true
}

// GOODBYE frees the peer's cursor at once. Its applied number is kept, so that a batch still in flight is not
// applied twice.
func TestGoodbyeFreesAtOnce(t *testing.T) {
	w, a, b := newPair(t)
	b.openStream(a)
	w.runUntilIdle()
	b.consume(1)
	b.tick()
	late := w.intercept(sentBy(b, kindBatch))
	w.deliverAll(late)
	a.consume(9)
	b.sendGoodbye()
	w.runUntilIdle()
	if entries, _ := a.Size(); len(a.links) != 0 || entries != 0 {
		t.Errorf("got %d cursors and %d entries, want none", len(a.links), entries)
	}
	w.deliverAll(late)
	if n, _ := a.Number(b.id); n != 1 || len(a.deltas) != 1 {
		t.Errorf("got applied number %d and %d deltas, want 1 and 1", n, len(a.deltas))
	}
}
