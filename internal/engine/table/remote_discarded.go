package table

import (
	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/internal/saturate"
)

// This file measures the usage that a bucket's debt bound discards, and puts it back. It counts in fractions of an
// event, because a bucket at its bound discards almost all of each single take, but never a whole one.

// discardedBy returns how much of r is missing from after, the result of charging it to before. forgiven is that
// amount in whole events.
func discardedBy(b *bucket.Limit, before, after bucket.State, now int64, r bucket.Run, forgiven int64) float64 {
	if r.N <= 0 || saturate.Sub(after.At, now) < b.DebtStale() { // not empty, so no bound has applied
		return 0
	}
	unbounded, _ := b.Charge(before, now, r, noDebtCap)
	return max(float64(saturate.Sub(unbounded.At, after.At))/1e9*b.PerSecond(), float64(forgiven))
}

// ChargeDiscarded adds events that [Table.Charge] has discarded to a key's bucket, with at most one burst of debt.
// It returns those that still do not fit. It ignores a key that has no bucket.
func (t *Table) ChargeDiscarded(l *Limit, hash uint64, now int64, events float64) (discarded float64) {
	s, now := t.lock(hash, now)
	defer s.mu.Unlock()

	v := t.usageVersionLocked(s, l, hash, now)
	if v.Kind != Bucket {
		return 0
	}
	i := t.lookupLocked(s, l, v, hash, now)
	if i < 0 {
		return 0
	}

	e, b := &s.entries[i], &v.Bucket
	from := max(e.state.At, now)
	refillTime := int64(min(events/b.PerSecond()*1e9, 1<<62))
	run := bucket.Run{M: saturate.Add(from, refillTime)}
	e.state, _ = b.Charge(e.state, now, run, b.DebtStale())
	t.finishChargeLocked(s, l, v, i, now)
	if e.state.At >= run.M {
		return 0
	}
	return events - float64(e.state.At-from)/1e9*b.PerSecond()
}
