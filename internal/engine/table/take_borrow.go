package table

// Borrow consumes n ≥ 1 events from a bucket even if they are not available yet, and
// returns the nanoseconds until they are. It consumes nothing and reports false if the
// limit is not a Bucket, the key is banned, n exceeds the burst, or the key is too far in
// debt; see [bucket.Limit.Borrow].
func (t *Table) Borrow(l *Limit, hash uint64, now, n int64) (wait int64, ok bool) {
	t.update(l, hash, now, func(s *shard, hash uint64, now int64) (noRoom bool) {
		v := t.versionLocked(s, l, hash, now)
		if v.Kind != Bucket || n < 1 || n > v.capacity || t.banLeft(s, l, hash, now) > 0 {
			return false
		}
		i := t.ensureLocked(s, l, v, hash, now)
		if i < 0 {
			return true
		}
		if wait, ok = t.borrowLocked(s, i, v, now, n); ok {
			s.countsFor(l).addAllowed(n)
		}
		return false
	})
	return wait, ok
}

// borrowLocked is Borrow for cell i, which must be up to date with v.
func (t *Table) borrowLocked(s *shard, i int, v *version, now, n int64) (wait int64, ok bool) {
	e := &s.entries[i]
	if s.hasExcessDebt(e, v, now) {
		return 0, false
	}
	e.state, wait, ok = v.Bucket.Borrow(e.state, now, n)
	if !ok {
		return 0, false
	}
	if v.record {
		e.unsent = v.Bucket.Extend(e.unsent, now, n)
		t.markChangedLocked(s, i, v, v.Bucket.Remaining(e.state, now), now)
	}
	return wait, true
}
