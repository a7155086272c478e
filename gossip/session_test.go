package gossip

import (
	"slices"
	"testing"
)

// Replaying all frames of a session applies nothing again, even after the receiver has forgotten the origin.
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
		t.Fatalf("got applied number %d, want 1", n)
	}
	for _, forgotten := range []bool{false, true} {
		if forgotten {
			w.advanceClock(a.sourceTTL() + 1)
			a.tick()
			if _, known := a.Number(b.id); known {
				t.Fatal("setup: the silent origin's applied number is still known, want it forgotten")
			}
		}
		before := len(a.deltas)
		w.deliverAll(old)
		w.deliverAll(old)
		if got := len(a.deltas) - before; got != 0 {
			t.Errorf("forgotten %v: got %d deltas from replayed frames, want 0", forgotten, got)
		}
		w.interceptAll()
	}
}

// A HELLO of an earlier session, or a duplicate in an established one, gets no reply and changes nothing.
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
		t.Errorf("got replies %v, quiet %v; want none, true", w.wire, b.Quiet())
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
			t.Errorf("a batch with another %s: got applied number %d, %d deltas, %d replies; want all 0", name, n, len(a.deltas), len(w.wire))
		}
	}
	w.deliver(packet{b, a, encodeBatch(h, batch.batch, batch.body)})
	reply := w.intercept(sentBy(a, kindAck))[0]
	good := reply.frame()
	for name, h := range others {
		h.kind = kindAck
		w.deliver(packet{a, b, encodeFrame(h, good.ack)})
		if b.links[0].cursor != 0 {
			t.Fatalf("an ACK with another %s: got cursor %d, want 0", name, b.links[0].cursor)
		}
	}
	w.deliver(reply)
	if !b.Quiet() {
		t.Error("Quiet = false after the valid ACK, want true")
	}
}

// An unacknowledged START is repeated until the link times out and redials, even if the log is empty. Quiet
// is false until a START is acknowledged.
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
		t.Error("Quiet = false after a complete handshake, want true")
	}
}

// HELLO is repeated, because the peer can reply only once its own stream is open.
func TestHelloIsRepeatedUntilWelcomed(t *testing.T) {
	w := newWorld(t)
	a, b := w.addNode("a"), w.addNode("b")
	a.markAlive(b)
	b.markAlive(a)
	a.openStream(b)
	w.interceptAll()
	w.runFor(400 * ms)
	if !a.Quiet() || len(a.redials) > 0 {
		t.Errorf("a lost HELLO: quiet %v, redials %v; want true, none", a.Quiet(), a.redials)
	}
}

// If START resumes above the applied number, the peer counts the log records in between as lost, and warns.
func TestStartAboveTheNumberIsCounted(t *testing.T) {
	w, a, b := newPair(t)
	a.consume(1)
	w.runUntilIdle()
	a.closeStream(b)
	a.markDead(b)
	a.consume(2)
	a.consume(3)
	w.advanceClock(a.cfg.PartitionMemory + 1)
	a.tick() // b's cursor is forgotten, and with it log records 2 and 3
	if entries, _ := a.Size(); entries != 0 {
		t.Fatalf("got %d entries in the log, want 0", entries)
	}
	a.markAlive(b)
	a.openStream(b)
	w.runUntilIdle()
	if n, _ := b.Number(a.id); n != 3 || b.Lost() != 2 {
		t.Errorf("got applied number %d, lost %d; want 3, 2", n, b.Lost())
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
		t.Errorf("got applied number %d, session established %v, replies %v; want 1, false, none", n, b.Heard(), w.wire)
	}
}

// A member that establishes no session delays readiness (Ledger.Heard) by at most JoinTimeout, unless no
// member has established one.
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
		{"both peers are silent", func() {}, false},
		{"both are silent after JoinTimeout", func() { w.advanceClock(a.cfg.JoinTimeout + 1) }, false},
		{"b establishes a session", func() { b.openStream(a); w.runFor(10 * ms) }, true},
		{"c dies and returns", func() { a.markDead(c); a.markAlive(c) }, false},
		{"c is silent after JoinTimeout", func() { w.advanceClock(a.cfg.JoinTimeout + 1) }, true},
	} {
		step.do()
		if got := a.Ledger.Heard(w.now); got != step.want {
			t.Errorf("%s: got %v, want %v", step.what, got, step.want)
		}
	}
}

// The worst replication lag includes the longest delay between receiving deltas and applying them.
func TestLagIncludesTheTimeToApply(t *testing.T) {
	w, a, b := newPair(t)
	b.openStream(a)
	w.runFor(10 * ms)
	before := a.Links(w.now)[0].LagMax
	a.Took(w.now, 3*ms)
	a.Took(w.now, ms)
	if got := a.Links(w.now)[0].LagMax - before; got != 3*ms {
		t.Errorf("LagMax grew by %d ns, want 3 ms", got)
	}
}

// Session numbers keep increasing after a peer's cursor is freed. The peer may still remember the earlier
// sessions, and would ignore a lower number.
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
		t.Errorf("got applied number %d, quiet %v; want 1, true", n, a.Quiet())
	}
}
