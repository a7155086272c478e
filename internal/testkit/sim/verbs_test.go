package sim

import "testing"

// limitPerAlgorithm returns an hourly limit for each algorithm.
func limitPerAlgorithm(events int64) (limits []Limit) {
	for a := TokenBucket; a <= SlidingLog; a++ {
		limits = append(limits, Limit{Name: "a", Events: events, Per: 3600 * Second, Burst: events, Keys: 1, Algorithm: a})
	}
	return limits
}

// threeNodes returns three connected nodes with one limit, at the start of an hour.
func threeNodes(l Limit) *World {
	w := New(Options{Seed: 1, Nodes: 3, Limits: []Limit{l}, Epoch: 1_699_999_200 * Second})
	w.DiscoverAll(Millisecond)
	_ = w.Run(Second)
	return w
}

// checkAllRemaining checks the remaining events of the first key on every node.
func checkAllRemaining(t *testing.T, w *World, what string, want int64) {
	t.Helper()
	for host := range w.nodes {
		if got := w.Peek(host, firstLimit, firstKey); got != want {
			t.Errorf("%s: got %d left on node %d, want %d", what, got, host, want)
		}
	}
	if w.err != nil {
		t.Error(w.err)
	}
}

// A hold of 100 is settled at 37, and every node refunds 63. The node that made another hold dies, and
// that hold is refunded only when it expires.
func TestHoldsSettleOrExpire(t *testing.T) {
	for _, l := range limitPerAlgorithm(200) {
		w := threeNodes(l)
		h := w.Hold(0, Request{Key: 0, N: 100}, 60*Second)
		_ = w.Run(200 * Millisecond)
		checkAllRemaining(t, w, "held", 100)
		w.Settle(1, h, 37)
		_ = w.Run(200 * Millisecond)
		checkAllRemaining(t, w, "settled elsewhere", 163)
		w.Hold(2, Request{Key: 0, N: 50}, 3*Second)
		_ = w.Run(200 * Millisecond)
		w.crash(2)
		w.restart(2)
		_ = w.Run(2500 * Millisecond)
		for host := range 2 {
			if got := w.Peek(host, firstLimit, firstKey); got != 113 {
				t.Errorf("algorithm %d: got %d left with a hold whose node is dead, want 113", l.Algorithm, got)
			}
		}
		if got := w.Peek(2, firstLimit, firstKey); got != 113 {
			t.Errorf("algorithm %d: got %d left after a restart, want 113: both holds are replicated again", l.Algorithm, got)
		}
		_ = w.Run(500 * Millisecond)
		checkAllRemaining(t, w, "expired", 163)
	}
}

// Canceling a take refunds exactly its events on every node, although another take has followed it.
func TestCancelRefundsEverywhere(t *testing.T) {
	for _, l := range limitPerAlgorithm(100) {
		w := threeNodes(l)
		w.Take(0, Request{Key: 0, N: 30})
		first := w.grants[0]
		_ = w.Run(300 * Millisecond)
		w.Take(0, Request{Key: 0, N: 5})
		w.Take(1, Request{Key: 0, N: 7})
		if got := w.Cancel(first); got != 30 {
			t.Errorf("algorithm %d: got a refund of %d, want 30", l.Algorithm, got)
		}
		_ = w.Run(300 * Millisecond)
		checkAllRemaining(t, w, "cancelled", 88)
		if got := w.Return(2, Request{Key: 0, N: 20}); got != 12 {
			t.Errorf("algorithm %d: got a refund of %d, want the 12 that were used", l.Algorithm, got)
		}
		_ = w.Run(300 * Millisecond)
		checkAllRemaining(t, w, "returned elsewhere", 100)
	}
}

// Simultaneous refunds of the same takes on two nodes never overfill a key. The next take counts in full
// everywhere, except in a window, where it first uses up the second refund.
func TestReturnedTwice(t *testing.T) {
	for _, l := range limitPerAlgorithm(100) {
		w := threeNodes(l)
		w.Take(0, Request{Key: 0, N: 10})
		_ = w.Run(300 * Millisecond)
		w.Return(1, Request{Key: 0, N: 10})
		w.Reset(2, firstLimit, firstKey)
		_ = w.Run(300 * Millisecond)
		checkAllRemaining(t, w, "refunded twice", 100)
		w.Take(1, Request{Key: 0, N: 14})
		_ = w.Run(300 * Millisecond)
		want := int64(86)
		if l.windows() {
			want += 10
		}
		checkAllRemaining(t, w, "taken again", want)
	}
}

// A ban applies on every node until any node lifts it. The newest version wins, even if an older one is
// still in transit.
func TestBansAgree(t *testing.T) {
	for _, l := range limitPerAlgorithm(100) {
		w := threeNodes(l)
		w.Ban(0, firstLimit, firstKey, 3600*Second)
		_ = w.Run(200 * Millisecond)
		checkAllRemaining(t, w, "banned", 0)
		w.partition(1, 2, framesWait)
		w.partition(2, 1, framesWait)
		w.Ban(1, firstLimit, firstKey, 0) // lifts the ban
		_ = w.Run(200 * Millisecond)
		w.Ban(0, firstLimit, firstKey, 600*Second) // node 0 has received the lift
		_ = w.Run(200 * Millisecond)
		w.Ban(2, firstLimit, firstKey, 0)
		if err := w.Converge(10 * Second); err != nil {
			t.Error(err)
		}
		checkAllRemaining(t, w, "lifted", 100)
	}
}

// A node replicates a ban and a hold to one peer, and dies. That peer must pass them on, or they
// would apply on only some nodes.
func TestRecordsOfTheDead(t *testing.T) {
	l := Limit{Name: "a", Events: 100, Per: 3600 * Second, Burst: 100, Keys: 2}
	for name, end := range map[string]func(*World){
		"crash":          func(w *World) { w.crash(0) },
		"graceful leave": func(w *World) { w.leave(0, Millisecond) },
	} {
		w := threeNodes(l)
		w.partition(0, 2, framesAreLost)
		w.Ban(0, firstLimit, firstKey, 3600*Second)
		w.Hold(0, Request{Key: 1, N: 40}, 3600*Second)
		_ = w.Run(200 * Millisecond)
		end(w)
		_ = w.Run(4 * Second)
		if got := w.Peek(2, firstLimit, firstKey); got != 0 {
			t.Errorf("%s: got %d left of a banned key, want 0", name, got)
		}
		if got := w.Peek(2, firstLimit, secondKey); got != 60 {
			t.Errorf("%s: got %d left beside a hold of 40, want 60", name, got)
		}
		if err := w.Converge(10 * Second); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
