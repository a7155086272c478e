package gossip

import (
	"slices"
	"testing"
)

// A batch that does not continue what was applied is asked for again, from where the gap
// begins.
func TestGapAsksAgain(t *testing.T) {
	w, a, b := newPair(t)
	for i := range 3 {
		w.advanceClock(10 * ms)
		a.consume(int64(i) + 1)
		a.tick()
	}
	batches := w.intercept(sentBy(a, kindBatch))
	w.deliver(batches[2])
	acks := w.intercept(sentBy(b, kindAck))
	if len(acks) != 1 || !acks[0].frame().ack.Gap || acks[0].frame().ack.Number != 0 || len(b.deltas) != 0 {
		t.Fatalf("got answers %v and %d charges, want one gap at 0", acks, len(b.deltas))
	}
	w.deliverAll(acks)
	again := w.intercept(sentBy(a, kindBatch))
	if len(again) != 3 {
		t.Fatalf("got %v again, want three batches", again)
	}
	w.deliverAll(again)
	if n, _ := b.Number(a.id); n != 3 {
		t.Errorf("got number %d, want 3", n)
	}
}

// One lost frame with a window full behind it is one gap: not every frame after it has
// all of them sent again.
func TestOneGapIsOneResend(t *testing.T) {
	w, a, b := newPair(t)
	w.runFor(10 * ms)
	var batches []packet
	for range 16 {
		a.consume(1)
		w.advanceClock(2 * ms)
		a.tick()
		batches = append(batches, w.intercept(sentBy(a, kindBatch))...)
	}
	if len(batches) != 16 {
		t.Fatalf("got %d batches in flight, want 16", len(batches))
	}
	w.advanceClock(ms)
	w.deliverAll(batches[1:])
	w.advanceClock(ms)
	w.deliverAll(w.intercept(sentBy(b, kindAck)))
	again := w.intercept(sentBy(a, kindBatch))
	if len(again) != 16 {
		t.Errorf("got %d batches again, want 16", len(again))
	}
	w.advanceClock(ms)
	w.deliverAll(again[1:]) // and the first is lost once more
	w.advanceClock(ms)
	w.deliverAll(w.intercept(sentBy(b, kindAck)))
	if again = w.intercept(sentBy(a, kindBatch)); len(again) != 16 {
		t.Errorf("the second time got %d batches again, want 16", len(again))
	}
	w.deliverAll(again)
	w.runFor(10 * ms)
	if len(b.deltas) != 16 || !a.Quiet() {
		t.Errorf("got %d charges, quiet %v; want 16, true", len(b.deltas), a.Quiet())
	}
}

// What a peer has applied it drops, and acknowledges again.
func TestDuplicateIsDropped(t *testing.T) {
	w, a, b := newPair(t)
	a.consume(1)
	a.tick()
	batch := w.intercept(sentBy(a, kindBatch))
	for range 3 {
		w.deliverAll(batch)
		acks := w.intercept(sentBy(b, kindAck))
		if len(acks) != 1 || acks[0].frame().ack.Number != 1 || acks[0].frame().ack.Gap {
			t.Fatalf("got %v, want one acknowledgement of 1", acks)
		}
	}
	if len(b.deltas) != 1 {
		t.Errorf("got %d charges, want 1", len(b.deltas))
	}
}

// Acknowledgements may overtake each other and repeat: a cursor never goes back.
func TestAcknowledgementsOutOfOrder(t *testing.T) {
	w, a, b := newPair(t)
	var acks []packet
	for range 3 {
		w.advanceClock(10 * ms)
		a.consume(1)
		a.tick()
		w.deliverAll(w.intercept(sentBy(a, kindBatch)))
		acks = append(acks, w.intercept(sentBy(b, kindAck))...)
	}
	if len(acks) != 3 {
		t.Fatalf("got %d acknowledgements, want 3", len(acks))
	}
	for _, step := range []struct {
		ack  int
		want uint64
	}{{1, 2}, {0, 2}, {1, 2}, {2, 3}, {0, 3}, {2, 3}} {
		w.deliver(acks[step.ack])
		if got := a.links[0].cursor; got != step.want {
			t.Fatalf("acknowledgement %d: got cursor %d, want %d", step.ack+1, got, step.want)
		}
	}
	if !a.Quiet() {
		t.Error("not quiet")
	}
}

// Of batches that follow each other closely each fourth or so has an acknowledgement of its own,
// which says for all how long the way there and back took.
func TestAcknowledgementsAreSpaced(t *testing.T) {
	w, a, b := newPair(t)
	w.runFor(20 * ms)
	acks, echo := 0, int64(0)
	for range 100 {
		a.consume(1)
		a.tick()
		w.advanceClock(ms)
		w.deliverAll(w.intercept(sentBy(a, kindBatch)))
		b.tick()
		for _, p := range w.intercept(sentBy(b, kindAck)) {
			acks, echo = acks+1, p.frame().ack.Echo
			if trip := w.now - echo; trip != ms {
				t.Fatalf("acknowledgement %d says that the way took %d ns, want 1 ms", acks, trip)
			}
			w.deliver(p)
		}
		w.advanceClock(ms)
	}
	if acks < 25 || acks > 28 {
		t.Errorf("got %d acknowledgements of 100 batches, want one in four", acks)
	}
	if w.runFor(10 * ms); !a.Quiet() {
		t.Error("the last batches are not acknowledged")
	}
}

// An acknowledgement of what was never sent is not believed.
func TestAcknowledgementOfNothingSent(t *testing.T) {
	w, a, b := newPair(t)
	a.consume(1)
	a.tick()
	a.consume(2)
	l := a.links[0]
	h := header{kindAck, a.id, b.id, l.session, l.nonce}
	for _, n := range []uint64{2, 3, 1 << 63} {
		w.deliver(packet{b, a, encodeFrame(h, &ack{Number: n, Echo: w.now})})
		if l.cursor != 0 {
			t.Fatalf("number %d was believed: cursor %d", n, l.cursor)
		}
	}
}

// An idle link is pinged, and dialled again when no answer comes.
func TestKeepaliveAndRedial(t *testing.T) {
	w, a, b := newPair(t)
	w.runFor(10_000 * ms)
	if len(a.redials) > 0 || a.Links(w.now)[0].SilentFor != 0 || w.now-a.link(b.id).sentAt > 1000*ms {
		t.Errorf("idle: got redials %v", a.redials)
	}
	silent := w.now
	for len(a.redials) == 0 && w.now < silent+5000*ms {
		w.advanceClock(50 * ms)
		a.tick()
		w.interceptAll()
	}
	if took := w.now - silent; took < 1500*ms || took > 2600*ms {
		t.Errorf("got a redial after %d ms of silence, want 1.5 s after the next ping", took/ms)
	}
	if !slices.Equal(a.redials, []uint64{b.id}) || a.Links(w.now)[0].InStep || a.Links(w.now)[0].Redials != 1 {
		t.Errorf("got redials %v, links %+v", a.redials, a.Links(w.now))
	}
	w.runFor(5000 * ms)
	if len(w.wire) > 0 || len(a.redials) != 1 {
		t.Error("a closed link sends or redials")
	}
	a.openStream(b)
	w.runUntilIdle()
	if !a.Quiet() {
		t.Error("not quiet after the redial")
	}
}

// One lost ping is no reason to dial again.
func TestOneLostPing(t *testing.T) {
	w, a, _ := newPair(t)
	for range 20 {
		w.runFor(1500 * ms)
		w.advanceClock(1000 * ms)
		a.tick()
		w.intercept(sentBy(a, kindPing))
	}
	if len(a.redials) > 0 {
		t.Errorf("got %d redials", len(a.redials))
	}
}

// A slow peer that steadily takes what it is sent is neither dialled again nor sent
// everything twice.
func TestSlowPeerIsLeftInPeace(t *testing.T) {
	w, a, b := newPair(t)
	w.runFor(10 * ms)
	var queue []packet
	sent, took := 0, 0
	for i := range 100 { // ten drains a second, and five batches a second are taken
		a.consume(1)
		a.tick()
		batches := w.intercept(sentBy(a, kindBatch))
		sent += len(batches)
		queue = append(queue, batches...)
		if i%2 == 1 && len(queue) > 0 {
			w.deliver(queue[0])
			queue, took = queue[1:], took+1
		}
		w.deliverAll(w.intercept(sentBy(b, kindAck)))
		w.advanceClock(100 * ms)
	}
	if len(a.redials) > 0 {
		t.Errorf("got %d redials", len(a.redials))
	}
	if sent > took+16 {
		t.Errorf("got %d batches sent for %d taken", sent, took)
	}
}

// But one that answers pings and takes nothing is dialled again.
func TestStuckPeerIsRedialled(t *testing.T) {
	w, a, b := newPair(t)
	a.consume(1)
	for range 40 {
		a.tick()
		w.intercept(sentBy(a, kindBatch))
		if l := a.links[0]; l.state == linkEstablished {
			a.sendPing(w.now, l)
			a.collect()
		}
		w.deliverWithReplies(b)
		w.advanceClock(50 * ms)
	}
	if len(a.redials) != 1 {
		t.Errorf("got %d redials in 2 s, want 1", len(a.redials))
	}
}

// settleOnly delivers what is on the wire and the answers of one node.
func (w *world) deliverWithReplies(n *node) {
	w.deliverAll(w.interceptAll())
	w.deliverAll(w.intercept(func(p packet) bool { return p.from == n }))
}
