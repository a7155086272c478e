package table

import (
	"math"
	"slices"
)

// A period is a Change that is cheap to copy.
type period struct {
	*Def
	since int64
}

// periods appends the definitions under which a key's usage has been kept to buf, oldest first. The
// first one reaches back indefinitely. Of the key's overrides, only the last change is known.
//
// That change happened at o.since. o.prev kept the key's usage before it, and o.usage keeps it now. o.active is
// the key's override, or nil if it has none any more. For example, a limit changes from L1 to L2 at 0:30:
//
//	the key's overrides                 periods
//	none                                L1, L2 from 0:30
//	plan P, set at 0:10                 L1, P from 0:10
//	plan P, removed at 0:20             P, L1 from 0:20, L2 from 0:30
//	plan P, and then blocked at 0:20    P
func (l *Limit) periods(buf []period, hash uint64, now int64) []period {
	o := l.overrideAt(hash, now)
	since := int64(math.MinInt64)
	// The key has an override, or had one. Without either, the whole history of the limit applies to it.
	if o.active != nil || o.prev != nil {
		since = o.since
	}
	// The override has ended. If the limit was paused then, it had no rate to take over with, so the usage
	// stayed under o.prev until the limit resumed.
	if o.active == nil && o.prev != nil {
		since = l.resumedAt(since, now)
	}
	// If the last change moved the usage to another definition, o.prev is the period before that change. If o.prev
	// is o.usage, as when the change only blocked the key, nothing moved, and the code below adds that one period.
	if o.prev != nil && o.prev != o.usage {
		buf = appendPeriod(buf, &o.prev.Def, math.MinInt64)
	}
	// One definition has kept the usage ever since in three cases: the key has an override, its usage is still
	// under an ended override because the limit is paused, or the table does not date the limit's changes.
	if o.active != nil || o.usage.gen == overrideGen || l.table.now == nil {
		return appendPeriod(buf, &o.usage.Def, since)
	}
	// Otherwise the key follows its limit, from the last definition with a rate that had begun by then.
	history := *l.history.Load()
	first := 0
	for i, v := range history {
		if v.since <= since && v.Kind.Stateful() {
			first = i
		}
	}
	for i, v := range history[first:] {
		if i > 0 {
			since = max(since, v.since)
		}
		buf = appendPeriod(buf, &v.Def, since)
	}
	return buf
}

// appendPeriod skips a definition that leaves the usage as it is.
func appendPeriod(periods []period, d *Def, since int64) []period {
	if !d.Kind.Stateful() {
		return periods
	}
	if n := len(periods); n > 0 {
		if *periods[n-1].Def == *d {
			return periods
		}
		since = max(since, periods[n-1].since)
	}
	return append(periods, period{d, since})
}

// resumedAt returns the first time in [from, to] at which l was not paused, or to.
func (l *Limit) resumedAt(from, to int64) int64 {
	at := to
	for i, v := range slices.Backward(*l.history.Load()) {
		activeAtFrom := i == 0 || v.since <= from // the first definition may be dated by this node's start
		switch {
		case activeAtFrom && v.Kind.constant():
			return max(at, from)
		case activeAtFrom:
			return from
		case !v.Kind.constant():
			at = min(v.since, to)
		}
	}
	return from
}
