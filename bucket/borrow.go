package bucket

// Borrow consumes n ≥ 1 events even if they are not available yet, queuing behind earlier
// borrows. It returns the new state and the nanoseconds from now until the events are
// available.
//
// It returns s and false if n is less than 1 or exceeds the burst, or if the debt would
// grow so large that [Limit.Take] would mistake it for a clock that went backwards.
func (l *Limit) Borrow(s State, now, n int64) (_ State, wait int64, ok bool) {
	used := l.used(s, now)
	if used.ns > l.most {
		used = l.all
	}
	want := l.add(used, l.span(max(n, 0)))
	at := now + want.ns
	if n < 1 || n > l.burst || want.ns > min(l.most, maxSpan) || at < now {
		return s, 0, false
	}
	if want.after(l.all) {
		wait = l.sub(want, l.all).up()
	}
	return State{at, want.rem}, wait, true
}
