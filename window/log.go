package window

import (
	"math"

	"github.com/stint-go/stint/internal/saturate"
)

// MaxEvents is the maximum number of records in a [Log], at 16 bytes each. A full log
// merges the records within each 1/128 of the period into the latest of them. It may then
// deny for that much too long, but never allows more than the limit.
const MaxEvents = 256

// LogLimit is a sliding log: it allows at most a given number of events in any interval of
// a given length. It is immutable, comparable and safe for concurrent use; pass it by
// pointer. Create one with [NewLog]; the zero value is not usable.
//
// A log has no window boundaries, so it uses one node's monotonic clock, not cluster time.
type LogLimit struct {
	events int64 // ≥ 1
	per    int64 // ns, 1 … maxPer
}

// Event is a log record of N ≥ 1 events at time At. It expires one period after At.
type Event struct{ At, N int64 }

// Log is the state of one key under a [LogLimit]: at most [MaxEvents] records, sorted by
// time, with distinct timestamps. Denied takes are not recorded. The zero value has no
// usage. A Log is modified in place and is not safe for concurrent use.
type Log []Event

// NewLog returns a limit that allows the given number of events in any interval of per
// nanoseconds. Arguments below 1 are treated as 1, and per is capped at 73 years.
func NewLog(events, per int64) LogLimit {
	return LogLimit{max(events, 1), min(max(per, 1), maxPer)}
}

// Events returns the number of events allowed per period.
func (l *LogLimit) Events() int64 { return l.events }

// Per returns the period in nanoseconds.
func (l *LogLimit) Per() int64 { return l.per }

// Take tries to consume n events at now. It returns the remaining events and the
// nanoseconds to wait, which is 0 if and only if the take was allowed, and [Never] if n is
// negative or exceeds the limit. A take of 0 is allowed unless usage exceeds the limit. A
// denied take consumes nothing, but still removes expired records.
func (l *LogLimit) Take(log *Log, now, n int64) (left, retry int64) {
	l.expire(log, now)
	room := l.events - log.sum()
	if n > room || n < 0 {
		return max(room, 0), l.wait(*log, now, n)
	}
	if n > 0 {
		l.put(log, Event{now, n})
	}
	return room - n, 0
}

// Charge adds n events that another node allowed at time at, without checking the limit. A
// time after now is treated as now, and expired events are ignored.
//
// A negative n is a refund. Replicated timestamps are approximate, so it removes the
// events at that time first, then the nearest earlier ones, then the nearest later ones.
// The events that remain expire no earlier than the real ones. A refund to an empty log
// has no effect.
func (l *LogLimit) Charge(log *Log, now, at, n int64) {
	l.expire(log, now)
	at = min(at, now)
	switch {
	case l.expired(at, now):
	case n > 0:
		l.put(log, Event{at, n})
	case n < 0:
		log.remove(at, neg(n))
	}
}

// Used returns the number of unexpired events at now. It can exceed the limit.
func (l *LogLimit) Used(log Log, now int64) int64 { return l.inForce(log, now).sum() }

// Remaining returns the number of events available at now, from 0 to the limit.
func (l *LogLimit) Remaining(log Log, now int64) int64 {
	return max(l.events-l.Used(log, now), 0)
}

// RetryAfter returns the nanoseconds from now until n events are available, assuming no
// other takes. It is 0 if they are available now, and [Never] if n is negative or no wait
// is long enough.
func (l *LogLimit) RetryAfter(log Log, now, n int64) int64 {
	log = l.inForce(log, now)
	if n >= 0 && n <= l.events-log.sum() {
		return 0
	}
	return l.wait(log, now, n)
}

// wait is RetryAfter of a take that is refused, of a log without what has expired.
func (l *LogLimit) wait(log Log, now, n int64) int64 {
	if n < 0 || n > l.events {
		return Never
	}
	// From the newest on, as far as there is room beside n: the next must expire.
	room := l.events - n
	for i := len(log) - 1; i >= 0; i-- {
		if room -= log[i].N; room < 0 {
			return l.ends(log[i].At, now)
		}
	}
	return Never // not reached: it would not have been refused
}

// ends is how long from now what happened at a time counts.
func (l *LogLimit) ends(at, now int64) int64 {
	end := saturate.Add(at, l.per)
	if end == math.MaxInt64 {
		return Never
	}
	return max(saturate.Sub(end, now), 1)
}

// ResetAfter returns the nanoseconds from now until all events have expired.
func (l *LogLimit) ResetAfter(log Log, now int64) int64 {
	log = l.inForce(log, now)
	if len(log) == 0 {
		return 0
	}
	return l.ends(log[len(log)-1].At, now)
}

// AtRest reports whether all events have expired by now, so that the log can be discarded.
func (l *LogLimit) AtRest(log Log, now int64) bool {
	return len(log) == 0 || l.expired(log[len(log)-1].At, now)
}

// neg is −n.
func neg(n int64) int64 { return -max(n, -math.MaxInt64) }
