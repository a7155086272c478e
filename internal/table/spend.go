package table

import "github.com/stint-go/stint/internal/saturate"

// What a key is charged with, or looked at for, where somebody else has decided: the store
// of a strict limit.

// Spend charges n ≥ 1 events of a key at now that were admitted elsewhere, whether or not
// the key has them, as this node's own spending: counted as allowed and, if news, unsent. A
// bucket goes into debt as far as fresh news of a peer would push it, at least; what
// is cut off is forgiven. The result is what is left then, and OK.
func (t *Table) Spend(l *Limit, hash uint64, now, n int64, news bool) Result {
	s := t.shard(hash)
	s.mu.Lock()
	return t.grantLocked(s, l, hash, now, n, news)
}

// Admit is Spend, but of a banned key it is Take, which the ban refuses.
func (t *Table) Admit(l *Limit, hash uint64, now, n int64, news bool) Result {
	s := t.shard(hash)
	s.mu.Lock()
	if t.banLeft(s, l, hash, now) > 0 {
		return t.takeLocked(s, l, hash, now, n, news)
	}
	return t.grantLocked(s, l, hash, now, n, news)
}

// grantLocked is Spend with the shard locked; it unlocks it.
func (t *Table) grantLocked(s *shard, l *Limit, hash uint64, now, n int64, news bool) Result {
	v := l.current.Load()
	if !v.Kind.counts() {
		s.mu.Unlock()
		l.count(n, true)
		r := flat(v.Kind)
		r.OK, r.RetryAfter = true, 0
		return r
	}
	i := t.readyLocked(s, l, v, hash, now)
	if i < 0 {
		if i = t.insertLocked(s, l, v, hash, now); i < 0 {
			s.mu.Unlock()
			t.overflowed.Add(1)
			return t.Spend(l, l.overflow, now, n, news)
		}
	}
	r, poke := t.spendLocked(s, i, v, now, n, news)
	if !r.OK {
		r, poke = t.forceLocked(s, l, i, v, now, n, news && v.record)
	}
	s.of(l).admit(n)
	s.mu.Unlock()
	if poke {
		t.poke()
	}
	return r
}

// forceLocked charges what does not fit.
func (t *Table) forceLocked(s *shard, l *Limit, i int, v *version, now, n int64, news bool) (r Result, poke bool) {
	e := &s.entries[i]
	switch v.Kind {
	case Bucket:
		state, forgiven := v.Bucket.Charge(e.state, now, v.Bucket.RunFrom(n, now), v.Bucket.Debt(2))
		e.state = state
		t.forgiven.add(forgiven)
		if news {
			e.unsent = v.Bucket.Extend(e.unsent, now, n)
		}
	case Window:
		w := e.window()
		f, _ := t.rollLocked(w, v, now)
		at := w.where(f)
		count := w.state.Counts[at]
		w.state.Counts[at] = saturate.Add(max(count, 0), n)
		if news {
			w.add(at, n)
		}
		if v.record && count < 0 { // settled as news, whoever tells of the n
			w.add(at, -count)
		}
	default:
		v.Log.Charge(s.ownLog(e), now, now, n)
		if news {
			e.log().add(n, now)
		}
	}
	l.exceeds(t.beyondLocked(s, e, v, now))
	r = t.weighLocked(s, i, v, now, 0)
	r.OK, r.RetryAfter = true, 0
	return r, v.record && t.touchedLocked(s, i, r.Remaining, now)
}

// TakeBelow is Take, of n ≥ 1 events, while no more than upTo events of a key are in use
// after it, or the key is banned. Else it decides nothing and changes nothing: ok is
// false. used is how many were in use before.
func (t *Table) TakeBelow(l *Limit, hash uint64, now, n, upTo int64) (r Result, used int64, ok bool) {
	s := t.shard(hash)
	s.mu.Lock()
	used, ban := t.inUseLocked(s, l, hash, now)
	if ban == 0 && saturate.Add(used, n) > upTo {
		s.mu.Unlock()
		return r, used, false
	}
	return t.takeLocked(s, l, hash, now, n, true), used, true
}

// Used is how many events of a key are in use, as far as is known here, and how long it is
// still banned, in nanoseconds: 0 if it is not.
func (t *Table) Used(l *Limit, hash uint64, now int64) (used, ban int64) {
	s := t.shard(hash)
	s.mu.Lock()
	defer s.mu.Unlock()
	return t.inUseLocked(s, l, hash, now)
}

func (t *Table) inUseLocked(s *shard, l *Limit, hash uint64, now int64) (used, ban int64) {
	v := l.current.Load()
	if !v.Kind.counts() {
		return 0, 0
	}
	if i := t.readyLocked(s, l, v, hash, now); i >= 0 {
		used = t.usedLocked(s, &s.entries[i], v, now)
	}
	return used, t.banLeft(s, l, hash, now)
}
