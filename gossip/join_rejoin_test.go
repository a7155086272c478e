package gossip

import "testing"

// A node that became ready alone and has applied nothing keeps the sequence number zero if it joins
// again and gets no transfer. If it reported no number, its peers would skip log records without
// counting the loss.
func TestTurnedNewcomerHasStillNothing(t *testing.T) {
	w := newWorld(t)
	soon := func(first bool) func(*Config) {
		return func(c *Config) { joins(first)(c); c.JoinTimeout = 100 * ms }
	}
	a, b := w.addNode("a", soon(true)), w.addNode("b", soon(false))
	a.markAlive(b)
	b.markAlive(a)
	b.openStream(a) // and a has no stream to b: b finds no donor
	b.consume(5)
	for range 300 {
		a.tick()
		b.tick()
		w.deliverAll(w.intercept(func(p packet) bool { return !sentBy(b, kindBatch)(p) }))
		w.intercept(sentBy(b, kindBatch)) // lost
		w.now += ms
	}
	if n, ok := a.Number(b.id); n != 0 || !ok || b.Joining() {
		t.Fatalf("a is at %d of b, %v; b joins: %v", n, ok, b.Joining())
	}
	b.Closed(a.id)
	b.openStream(a)
	w.runFor(1000 * ms)
	if got := a.count(); got != 5 || a.Lost() > 0 || a.Joining() {
		t.Errorf("got %d of 5, lost %d, joining %v", got, a.Lost(), a.Joining())
	}
}
