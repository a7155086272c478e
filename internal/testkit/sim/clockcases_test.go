package sim

import "testing"

// A paused virtual machine stops both of its clocks. Its peer must notice wherever the pause
// falls between their pings, or it dates later usage early and refills it.
func TestUsageAfterPause(t *testing.T) {
	for pause := int64(250 * Millisecond); pause < 1300*Millisecond; pause += 200 * Millisecond {
		for phase := int64(0); phase < Second; phase += 100 * Millisecond {
			l := Limit{Name: "short", Events: clockBudget, Burst: clockBudget, Per: Second, Keys: 2}
			w := New(Options{Seed: 1, Nodes: 2, Limits: []Limit{l}})
			w.DiscoverAll(Millisecond)
			w.advance(2*Second + phase)
			w.exhaust(node0, firstLimit, firstKey)

			w.nodes[0].suspend(pause)
			w.SetWall(node0, -pause) // suspend stops only the monotonic clock
			w.advance(pause + 2500*Millisecond)

			w.exhaust(node0, firstLimit, secondKey)
			if w.checkExhausted("a pause", w.nodes[1], firstLimit, secondKey); w.err != nil {
				t.Errorf("paused for %d ms at phase %d ms: %v", pause/Millisecond, phase/Millisecond, w.err)
			}
		}
	}
}

// A jump of cluster time does not change a hold's age, which decides its refund once the limit
// has changed.
func TestHoldKeepsItsAgeAcrossClockJump(t *testing.T) {
	hourly := Limit{Name: "a", Events: 10, Per: 60 * minute, Keys: 1, Algorithm: FixedWindow, AllOperations: true}
	for _, jump := range []int64{0, -120 * minute, 120 * minute} {
		for per, want := range map[int64]int64{Second: 0, 60 * minute: 6} { // a hold that has refilled gets no refund
			w := New(Options{Seed: 1, Nodes: 1, Limits: []Limit{hourly}})
			w.advance(Second)
			h := w.Hold(node0, Request{Key: firstKey, N: 6}, minute)
			w.SetWall(node0, jump)
			w.advance(Second)

			bucket := hourly
			bucket.Algorithm, bucket.Burst, bucket.Per = TokenBucket, 10, per
			w.ChangeAll(firstLimit, bucket)
			w.advance(2 * Second)

			// Empty the bucket and settle the hold at no cost, so that only the refund remains.
			w.Take(node0, Request{Key: firstKey, N: w.Peek(node0, firstLimit, firstKey)})
			w.Settle(node0, h, 0)
			if got := w.Peek(node0, firstLimit, firstKey); got != want || w.err != nil {
				t.Errorf("jump of %d min, 10 per %d s: refunded %d, want %d; error: %v", jump/minute, per/Second, got, want, w.err)
			}
		}
	}
}
