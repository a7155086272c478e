package bucket

import "math/bits"

// Spend combines [Limit.Take], [Limit.Extend] and [Limit.Remaining] for hot paths. It
// tries to consume n ≥ 0 events from s and, if they are allowed, appends them to r.
//
// It returns the remaining events and the nanoseconds to wait, which is 0 if and only if
// the take was allowed. A denial leaves r unchanged, and changes s only if the clock went
// backwards.
func (l *Limit) Spend(s *State, r *Run, now, n int64) (left, retry int64) {
	if n != 1 || uint64(now) > maxSpan {
		return l.spend(s, r, now, n)
	}
	if used := l.SpendOne(s, r, now); used >= 0 {
		return l.Left(used), 0
	}
	if wait := l.WaitOne(s, now); wait > 0 {
		return 0, wait
	}
	return l.spend(s, r, now, n)
}

// WaitOne is an inlinable fast path that returns the nanoseconds until one event is
// available. It returns 0 if one is available now or the fast path does not apply; use
// [Limit.Spend] in that case.
func (l *Limit) WaitOne(s *State, now int64) int64 {
	used := max(s.At, now) - now
	if uint64(used) >= l.quick {
		return 0
	}
	return max(used+l.one.ns-l.all.ns, 0)
}

// SpendOne is the inlinable fast path of [Limit.Spend] for one event. It returns the
// nanoseconds until the bucket is full, which [Limit.Left] converts to remaining events.
//
// It returns -1 and changes nothing if the event is not available, T is not a whole number
// of nanoseconds, or now, r.N or r.M is outside [0, 2^61). Use Spend in that case.
func (l *Limit) SpendOne(s *State, r *Run, now int64) (used int64) {
	at := max(s.At, now) + l.one.ns
	if uint64(at-now) >= l.fits || (now|r.N|r.M)>>61 != 0 { // none is negative, no sum overflows
		return -1
	}
	s.At = at
	r.N++
	r.M = max(r.M, now) + l.one.ns
	return at - now
}

// Left returns the remaining events, given a non-negative result of [Limit.SpendOne].
func (l *Limit) Left(used int64) int64 { return l.whole(l.all.ns - used) }

// whole is ns / num, rounded down, for 0 ≤ ns < 2^61 and den = 1: how many whole events come
// back in that time. To multiply by the reciprocal takes a third of what it takes to divide
// (Granlund and Montgomery, "Division by invariant integers using multiplication", 1994).
func (l *Limit) whole(ns int64) int64 {
	hi, _ := bits.Mul64(uint64(ns)<<3, l.inverse)
	return int64(hi >> (l.size & 63))
}

// reciprocal is what whole multiplies and shifts by instead of dividing by d < 2^61: with
// 2^(size−1) < d ≤ 2^size, the least integer above 2^(61+size)/d. It errs by at most
// d ≤ 2^size, which adds less than 1/d to the quotient of anything below 2^61.
func reciprocal(d uint64) (inverse uint64, size uint8) {
	n := bits.Len64(d - 1)
	const one = uint64(1) << 61
	q, _ := bits.Div64(one>>(64-n), one<<n, d) // d > one>>(64-n)
	return q + 1, uint8(n)
}

// spend is Spend for any numbers.
func (l *Limit) spend(s *State, r *Run, now, n int64) (left, retry int64) {
	next, ok := l.Take(*s, now, n)
	*s = next
	if !ok {
		if retry = l.RetryAfter(next, now, n); retry == 0 {
			retry = Never // the timestamp would overflow
		}
	} else if n > 0 {
		*r = l.Extend(*r, now, n)
	}
	return l.Remaining(next, now), retry
}
