package sim

import "testing"

// A hold of 100 is settled at 37, and every node refunds 63. The node that made another hold dies, and
// that hold is refunded only when it expires.
func TestHoldsSettleOrExpire(t *testing.T) {
	for _, l := range limitPerAlgorithm(200) {
		w := threeNodes(l)
		h := w.Hold(node0, Request{Key: firstKey, N: 100}, 60*Second)
		w.advance(200 * Millisecond)
		checkAllRemaining(t, w, "held", 100)

		w.Settle(node1, h, 37)
		w.advance(200 * Millisecond)
		checkAllRemaining(t, w, "settled elsewhere", 200-37)

		w.Hold(node2, Request{Key: firstKey, N: 50}, 3*Second)
		w.advance(200 * Millisecond)
		w.crash(node2)
		w.restart(node2)
		w.advance(2500 * Millisecond)
		for host := range 2 {
			if got := w.Peek(host, firstLimit, firstKey); got != 200-37-50 {
				t.Errorf("algorithm %d: got %d left with a hold whose node is dead, want 113", l.Algorithm, got)
			}
		}
		if got := w.Peek(node2, firstLimit, firstKey); got != 200-37-50 {
			t.Errorf("algorithm %d: got %d left after a restart, want 113: both holds are replicated again", l.Algorithm, got)
		}

		w.advance(500 * Millisecond) // past the hold's 3 s
		checkAllRemaining(t, w, "expired", 200-37)
	}
}

// Canceling a take refunds exactly its events on every node, although another take has followed it.
func TestCancelRefundsEverywhere(t *testing.T) {
	for _, l := range limitPerAlgorithm(100) {
		w := threeNodes(l)
		w.Take(node0, Request{Key: firstKey, N: 30})
		first := w.grants[0]
		w.advance(timeToReplicate)
		w.Take(node0, Request{Key: firstKey, N: 5})
		w.Take(node1, Request{Key: firstKey, N: 7})

		if got := w.Cancel(first); got != 30 {
			t.Errorf("algorithm %d: got a refund of %d, want 30", l.Algorithm, got)
		}
		w.advance(timeToReplicate)
		checkAllRemaining(t, w, "cancelled", 100-5-7)

		if got := w.Return(node2, Request{Key: firstKey, N: 20}); got != 12 {
			t.Errorf("algorithm %d: got a refund of %d, want the 12 that were used", l.Algorithm, got)
		}
		w.advance(timeToReplicate)
		checkAllRemaining(t, w, "returned elsewhere", 100)
	}
}

// Simultaneous refunds of the same takes on two nodes never overfill a key. The next take counts in full
// everywhere, except in a window, where it first uses up the second refund.
func TestDoubleRefundDoesNotOverfill(t *testing.T) {
	for _, l := range limitPerAlgorithm(100) {
		w := threeNodes(l)
		w.Take(node0, Request{Key: firstKey, N: 10})
		w.advance(timeToReplicate)

		w.Return(node1, Request{Key: firstKey, N: 10})
		w.Reset(node2, firstLimit, firstKey)
		w.advance(timeToReplicate)
		checkAllRemaining(t, w, "refunded twice", 100)

		w.Take(node1, Request{Key: firstKey, N: 14})
		w.advance(timeToReplicate)
		want := int64(100 - 14)
		if l.windows() {
			want += 10
		}
		checkAllRemaining(t, w, "taken again", want)
	}
}

// A ban applies on every node until any node lifts it. The newest version wins, even if an older one is
// still in transit.
func TestBansAgree(t *testing.T) {
	const lift = 0 // as a ban's duration
	for _, l := range limitPerAlgorithm(100) {
		w := threeNodes(l)
		w.Ban(node0, firstLimit, firstKey, hour)
		w.advance(200 * Millisecond)
		checkAllRemaining(t, w, "banned", 0)

		w.partition(node1, node2, framesWait)
		w.partition(node2, node1, framesWait)
		w.Ban(node1, firstLimit, firstKey, lift)
		w.advance(200 * Millisecond)
		w.Ban(node0, firstLimit, firstKey, 600*Second) // node 0 has received the lift
		w.advance(200 * Millisecond)
		w.Ban(node2, firstLimit, firstKey, lift)

		if err := w.Converge(10 * Second); err != nil {
			t.Error(err)
		}
		checkAllRemaining(t, w, "lifted", 100)
	}
}

// A node replicates a ban and a hold to one peer, and dies. That peer must pass them on, or they
// would apply on only some nodes.
func TestHoldsAndBansOutliveTheirNode(t *testing.T) {
	l := Limit{Name: "a", Events: 100, Per: hour, Burst: 100, Keys: 2}
	for name, end := range map[string]func(*World){
		"crash":          func(w *World) { w.crash(node0) },
		"graceful leave": func(w *World) { w.leave(node0, Millisecond) },
	} {
		w := threeNodes(l)
		w.partition(node0, node2, framesAreLost)
		w.Ban(node0, firstLimit, firstKey, hour)
		w.Hold(node0, Request{Key: secondKey, N: 40}, hour)
		w.advance(200 * Millisecond)

		end(w)
		w.advance(4 * Second)
		if got := w.Peek(node2, firstLimit, firstKey); got != 0 {
			t.Errorf("%s: got %d left of a banned key, want 0", name, got)
		}
		if got := w.Peek(node2, firstLimit, secondKey); got != 60 {
			t.Errorf("%s: got %d left beside a hold of 40, want 60", name, got)
		}
		if err := w.Converge(10 * Second); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
