package gossip

import (
	"slices"
	"testing"
)

// B tells A (0, 1], A applies it and later forgets B; then B's old frames
// arrive once more, all of them.
func TestLateFramesOfADeadSession(t *testing.T) {
	w, b, a := newPair(t)
	w.intercept(sentBy(b, kindHello))
	b.openStream(a)
	b.consume(5)
	var old []packet
	for range 5 { // record the whole session while it works
		b.tick()
		now := w.interceptAll()
		for _, p := range now {
			if p.to == a {
				old = append(old, p)
			}
		}
		w.deliverAll(now)
	}
	if n, _ := a.Number(b.id); n != 1 {
		t.Fatalf("got number %d, want 1", n)
	}
	for _, forgotten := range []bool{false, true} {
		if forgotten {
			w.advanceClock(a.sourceTTL() + 1)
			a.tick()
			if _, known := a.Number(b.id); known {
				t.Fatal("the number of a silent origin is kept for ever")
			}
		}
		charges := len(a.deltas)
		w.deliverAll(old)
		w.deliverAll(old)
		if got := len(a.deltas) - charges; got != 0 {
			t.Errorf("forgotten %v: old frames were applied again: %d charges", forgotten, got)
		}
		w.interceptAll()
	}
}

// A HELLO of an earlier session, or one more of a session that is open, is not
// answered and changes nothing.
func TestLateHelloIsNotAnswered(t *testing.T) {
	w, b, a := newPair(t)
	b.closeStream(a)
	b.openStream(a)
	first := w.intercept(sentBy(b, kindHello))
	b.closeStream(a)
	b.openStream(a)
	second := w.intercept(sentBy(b, kindHello))
	w.deliverAll(second)
	w.deliverAll(first)
	w.runUntilIdle()
	w.advanceClock(5 * ms)
	w.deliverAll(first)
	w.deliverAll(second)
	if len(w.wire) > 0 || a.sources[b.id].receivedAt == w.now || !b.Quiet() {
		t.Errorf("got answers %v, quiet %v", w.wire, b.Quiet())
	}
}

// Each frame after the HELLO needs both incarnations, the session and the nonce.
func TestForeignFramesChangeNothing(t *testing.T) {
	w, b, a := newPair(t)
	b.consume(5)
	b.tick()
	batch := w.intercept(sentBy(b, kindBatch))[0].frame()
	h := batch.header
	others := map[string]header{
		"origin":  {kindBatch, h.origin + 5, h.peer, h.session, h.nonce},
		"peer":    {kindBatch, h.origin, h.peer + 5, h.session, h.nonce},
		"session": {kindBatch, h.origin, h.peer, h.session + 1, h.nonce},
		"older":   {kindBatch, h.origin, h.peer, h.session - 1, h.nonce},
		"nonce":   {kindBatch, h.origin, h.peer, h.session, h.nonce + 1},
	}
	for name, h := range others {
		w.deliver(packet{b, a, encodeBatch(h, batch.batch, batch.body)})
		if n, _ := a.Number(b.id); n != 0 || len(a.deltas) > 0 || len(w.wire) > 0 {
			t.Errorf("a batch with another %s: got number %d, %d charges, %d answers", name, n, len(a.deltas), len(w.wire))
		}
	}
	w.deliver(packet{b, a, encodeBatch(h, batch.batch, batch.body)})
	answer := w.intercept(sentBy(a, kindAck))[0]
	good := answer.frame()
	for name, h := range others {
		h.kind = kindAck
		w.deliver(packet{a, b, encodeFrame(h, good.ack)})
		if b.links[0].cursor != 0 {
			t.Fatalf("an acknowledgement with another %s was believed", name)
		}
	}
	w.deliver(answer)
	if !b.Quiet() {
		t.Error("the true acknowledgement was not believed")
	}
}

// The START is repeated until it is acknowledged, then the link redials, though
// there is nothing to send; until then the origin is not quiet.
func TestStartIsRepeatedUntilAcknowledged(t *testing.T) {
	w := newWorld(t)
	a, b := w.addNode("a"), w.addNode("b")
	a.markAlive(b)
	b.markAlive(a)
	a.openStream(b)
	w.deliverAll(w.intercept(sentBy(a, kindHello)))
	w.deliverAll(w.intercept(sentBy(b, kindWelcome)))
	starts := len(w.intercept(sentBy(a, kindStart)))
	for range 20 {
		w.advanceClock(100 * ms)
		a.tick()
		starts += len(w.intercept(sentBy(a, kindStart)))
		if a.Quiet() {
			t.Fatal("quiet without an acknowledged START")
		}
	}
	if starts != 5 { // at 0, 300, 600, 900 and 1200 ms
		t.Errorf("got %d STARTs in 1.5 s, want 5", starts)
	}
	if !slices.Equal(a.redials, []uint64{b.id}) {
		t.Errorf("got redials %v, want one", a.redials)
	}
	a.closeStream(b)
	a.openStream(b)
	w.runUntilIdle()
	if !a.Quiet() {
		t.Error("not quiet after a whole opening")
	}
}

// A HELLO is repeated, too: the peer answers only once its own stream is there.
func TestHelloIsRepeatedUntilWelcomed(t *testing.T) {
	w := newWorld(t)
	a, b := w.addNode("a"), w.addNode("b")
	a.markAlive(b)
	b.markAlive(a)
	a.openStream(b)
	w.interceptAll()
	w.runFor(400 * ms)
	if !a.Quiet() || len(a.redials) > 0 {
		t.Errorf("a lost HELLO: quiet %v, redials %v", a.Quiet(), a.redials)
	}
}

// A START above the receiver's number is loss, and counted.
func TestStartAboveTheNumberIsCounted(t *testing.T) {
	w, a, b := newPair(t)
	a.consume(1)
	w.runUntilIdle()
	a.closeStream(b)
	a.markDead(b)
	a.consume(2)
	a.consume(3)
	w.advanceClock(a.cfg.PartitionMemory + 1)
	a.tick() // b's cursor is forgotten, and with it drains 2 and 3
	if entries, _ := a.Size(); entries != 0 {
		t.Fatalf("got %d entries in the log, want 0", entries)
	}
	a.markAlive(b)
	a.openStream(b)
	w.runUntilIdle()
	if n, _ := b.Number(a.id); n != 3 || b.Lost() != 2 {
		t.Errorf("got number %d, lost %d; want 3, 2", n, b.Lost())
	}
	if len(b.notes) != 1 {
		t.Errorf("got notes %v, want one", b.notes)
	}
}

// A START below the receiver's applied sequence number is rejected, because log records would be applied
// twice.
func TestStartBelowTheNumberIsRefused(t *testing.T) {
	w, a, b := newPair(t)
	a.consume(1)
	w.runUntilIdle()
	a.closeStream(b)
	a.openStream(b)
	w.deliverAll(w.intercept(sentBy(a, kindHello)))
	nonce := w.intercept(sentBy(b, kindWelcome))[0].frame().header.nonce
	h := header{kindStart, a.id, b.id, a.link(b.id).session, nonce}
	w.deliver(packet{a, b, encodeFrame(h, &start{Numbers: []uint64{0}, Parts: 1, Sent: w.now})})
	if n, _ := b.Number(a.id); n != 1 || b.Heard() || len(w.wire) > 0 {
		t.Errorf("got number %d, heard %v, answers %v; want 1, false, none", n, b.Heard(), w.wire)
	}
}

// A member whose stream never comes keeps nobody from being ready for longer than JoinTimeout,
// unless it is the only one.
func TestUnreachableMembersArePassedOver(t *testing.T) {
	w := newWorld(t)
	a, b, c := w.addNode("a"), w.addNode("b"), w.addNode("c")
	a.markAlive(b)
	a.markAlive(c)
	b.markAlive(a)
	c.markAlive(a)
	for _, step := range []struct {
		what string
		do   func()
		want bool
	}{
		{"two that are silent", func() {}, false},
		{"and stay so", func() { w.advanceClock(a.cfg.JoinTimeout + 1) }, false},
		{"one that is heard", func() { b.openStream(a); w.runFor(10 * ms) }, true},
		{"the other dead and back", func() { a.markDead(c); a.markAlive(c) }, false},
		{"but silent", func() { w.advanceClock(a.cfg.JoinTimeout + 1) }, true},
	} {
		step.do()
		if got := a.Ledger.Heard(w.now); got != step.want {
			t.Errorf("%s: got %v, want %v", step.what, got, step.want)
		}
	}
}

// News is as old as it was when its charges were applied, not when it came.
func TestWhatApplyingTookCounts(t *testing.T) {
	w, a, b := newPair(t)
	b.openStream(a)
	w.runFor(10 * ms)
	before := a.Links(w.now)[0].LagMax
	a.Took(w.now, 3*ms)
	a.Took(w.now, ms)
	if got := a.Links(w.now)[0].LagMax - before; got != 3*ms {
		t.Errorf("the worst news is %d ns older, want 3 ms", got)
	}
}

// A peer comes back after its cursor was given up, and before it has forgotten our
// number: the new session must be newer to it than the ones it knows.
func TestSessionsGoOnAfterACursorIsFreed(t *testing.T) {
	w, a, b := newPair(t)
	for range 3 {
		a.closeStream(b)
		a.openStream(b)
		w.runUntilIdle()
	}
	a.markDead(b)
	w.advanceClock(a.cfg.PartitionMemory + 1)
	a.tick()
	a.markAlive(b)
	a.openStream(b)
	w.runUntilIdle()
	a.consume(4)
	w.runUntilIdle()
	if n, _ := b.Number(a.id); n != 1 || !a.Quiet() {
		t.Errorf("got number %d, quiet %v: the link is dead", n, a.Quiet())
	}
}
