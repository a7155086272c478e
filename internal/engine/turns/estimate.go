package turns

import (
	"cmp"
	"math/bits"
	"time"

	"github.com/stint-go/stint/internal/saturate"
)

// A Rate is how fast a key gives events.
type Rate struct {
	Events   int64
	Per      time.Duration
	Capacity int64 // the most events at once
	Bucket   bool  // events refill one by one, instead of expiring
	Leaky    bool
}

// Refill returns the time that n events take, capped below [Never].
func (r Rate) Refill(n int64) time.Duration {
	hi, lo := bits.Mul64(uint64(n), uint64(r.Per))
	if hi >= uint64(r.Events) { // Events is 0 or the quotient overflows, and Div64 would panic
		return Never - 1
	}
	d, _ := bits.Div64(hi, lo, uint64(r.Events))
	return time.Duration(min(d, uint64(Never)-1))
}

// Recovery returns the time in which an exhausted key regains an event.
func (r Rate) Recovery() time.Duration {
	if r.Bucket && r.Events > 0 {
		return r.Refill(1)
	}
	return r.Per
}

// IsQuota reports whether an exhausted key takes over a minute to regain an event.
func (r Rate) IsQuota() bool { return r.Recovery() > time.Minute }

// SlowestFirst is the order in which a waiter gets its turns: quotas first, and then the lower rates. A place
// that it keeps at a slow key wastes little while a fast key blocks.
func SlowestFirst(a, b Rate) int {
	return cmp.Or(
		cmp.Compare(max(b.Recovery(), time.Minute), max(a.Recovery(), time.Minute)), // rates that are no quotas tie here
		cmp.Compare(b.Refill(1), a.Refill(1)),
	)
}

// PeekSize returns the events to peek at for [Rate.Estimate].
func (r Rate) PeekSize(n, ahead int64) int64 { return max(n, min(saturate.Add(ahead, n), r.Capacity)) }

// Estimate returns a lower bound on the wait for n events, behind ahead events of other waiters. p is a peek at
// [Rate.PeekSize] events.
//
// moved is how many of those ahead were being taken during the peek. They may count in p as usage too. The last of ten
// callers for 10/min would then be told to wait, although its event is there. See TestFanOutGetsTheLastEvents.
func (r Rate) Estimate(p Peek, n, ahead, moved int64) time.Duration {
	if p.RetryAfter == Never || r.Events == 0 || r.Capacity == 0 {
		return p.RetryAfter
	}
	total := saturate.Add(ahead, n)
	switch {
	case r.Leaky: // the events can be used only once the bucket has emptied, and those ahead have passed
		return max(p.RetryAfter-r.Refill(moved), add(p.ResetAfter, r.Refill(ahead-moved)))
	case r.Bucket:
		beyondPeek := max(total-r.Capacity, 0)
		wait := add(p.RetryAfter, r.Refill(beyondPeek))
		return max(wait-r.Refill(moved), 0)
	}
	// At 10 per window, the 25th event must wait for two windows to end. The first may be about to.
	windowEnds := (total - moved - 1) / r.Capacity
	wholeWindows := multiply(r.Per, max(windowEnds-1, 0))
	if moved > 0 { // RetryAfter may be due only to events that count twice
		return wholeWindows
	}
	return add(p.RetryAfter, wholeWindows)
}

func add(a, b time.Duration) time.Duration { return time.Duration(saturate.Add(int64(a), int64(b))) }

// multiply returns the product of two non-negative numbers, capped below [Never].
func multiply(d time.Duration, n int64) time.Duration {
	hi, lo := bits.Mul64(uint64(d), uint64(n))
	if hi != 0 {
		return Never - 1
	}
	return time.Duration(min(lo, uint64(Never)-1))
}
