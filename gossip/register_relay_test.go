package gossip

import "testing"

// three are a, b and c in session with each other.
func newTrio(t *testing.T) (w *world, a, b, c *node) {
	w = newWorld(t)
	a, b, c = w.addNode("a"), w.addNode("b"), w.addNode("c")
	w.connectAll()
	w.runUntilIdle()
	w.advanceClock(10 * ms)
	return w, a, b, c
}

// A node dies having told of a hold and a ban to one peer and not to another: the one tells
// the other, once, in the sessions they have.
func TestRecordsOfTheDead(t *testing.T) {
	w, a, b, c := newTrio(t)
	a.put(a.newHold(1, 90_000*ms))
	a.put(a.newBan(7, true, 90_000*ms))
	a.tick()
	for _, p := range w.intercept(sentBy(a, kindBatch)) {
		if p.to == b {
			w.deliver(p)
		}
	}
	w.crash(a)
	w.advanceClock(10 * ms)
	w.runUntilIdle()
	if len(c.recordUpdates) != 0 || b.Head() != 0 {
		t.Errorf("before the death is known: got %d news, %d drains; want none", len(c.recordUpdates), b.Head())
	}
	for range 2 {
		b.markDead(a)
		c.markDead(a)
		w.advanceClock(10 * ms)
		w.runUntilIdle()
	}
	if len(c.recordUpdates) != 2 || len(b.recordUpdates) != 2 || b.Head() != 1 || c.Head() != 0 {
		t.Errorf("got %d and %d news, %d and %d drains; want 2 and 2, 1 and 0", len(b.recordUpdates), len(c.recordUpdates), b.Head(), c.Head())
	}
}

// What comes from a peer that is dead already is told on at once, all of it in one drain.
func TestLastWords(t *testing.T) {
	w, a, b, c := newTrio(t)
	for i := range uint64(5) {
		a.put(a.newBan(i, true, 90_000*ms))
	}
	a.tick()
	last := w.intercept(func(p packet) bool { return sentBy(a, kindBatch)(p) && p.to == b })
	w.crash(a)
	b.markDead(a)
	c.markDead(a)
	w.deliverAll(last)
	w.advanceClock(10 * ms)
	w.runUntilIdle()
	if len(c.recordUpdates) != len(b.recordUpdates) || len(b.recordUpdates) != 5 || int(b.Head()) != len(last) {
		t.Errorf("got %d and %d news in %d drains, want 5 and 5 in %d", len(b.recordUpdates), len(c.recordUpdates), b.Head(), len(last))
	}
}

// What is over for so long that no peer would take it in, and what this node has told
// itself, is not told again.
func TestOldRecordsOfTheDead(t *testing.T) {
	w, a, b, _ := newTrio(t)
	a.put(a.newBan(1, true, 1))
	a.put(a.newBan(2, true, 90_000_000*ms))
	w.runUntilIdle()
	b.put(b.newBan(2, false, 90_000_000*ms))
	w.advanceClock(b.cfg.PartitionMemory + 10*ms)
	head := b.Head()
	if b.markDead(a); b.Head() != head {
		t.Errorf("got %d drains, want none", b.Head()-head)
	}
}
