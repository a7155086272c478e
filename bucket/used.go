package bucket

import "github.com/stint-go/stint/internal/saturate"

// Used returns the number of consumed events that have not refilled by now, rounded up. It
// exceeds the burst if the bucket is in debt.
func (l *Limit) Used(s State, now int64) int64 {
	return l.eventsUp(l.used(s, now))
}

// Beyond returns the bucket's debt at now: the number of events by which usage exceeds the
// burst, rounded up, or 0.
func (l *Limit) Beyond(s State, now int64) int64 {
	used := l.used(s, now)
	if !used.after(l.all) {
		return 0
	}
	return l.eventsUp(l.sub(used, l.all))
}

// eventsUp returns the number of events in s, rounded up.
func (l *Limit) eventsUp(s span) int64 {
	n, rest := l.divide(s)
	if rest > 0 {
		n = saturate.Add(n, 1)
	}
	return n
}

// Later returns whichever state has more usage. A state whose Rem is out of range for this
// limit is first rounded up to the next nanosecond.
func (l *Limit) Later(a, b State) State {
	at, other := l.sane(a), l.sane(b)
	if other.after(at) {
		at = other
	}
	return State{at.ns, at.rem}
}

func (l *Limit) sane(s State) span {
	if s.Rem >= l.den {
		return span{saturate.Add(s.At, 1), 0}
	}
	return span{s.At, s.Rem}
}
