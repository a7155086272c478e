package table

import (
	"math"

	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/internal/saturate"
)

// refreshLocked rewrites the entry in slot i for v, the definition in force, which has
// keys to count, if it was written for an older one. What is used stays used. What is
// unsent is told in the terms it was spent in: it stays where it is while these are the
// same, else it is left for the next drain.
func (t *Table) refreshLocked(s *shard, i int, l *Limit, v *version, now int64) {
	e := &s.entries[i]
	old := l.at(e.gen)
	switch {
	case old == v:
	case e.flags&unknown != 0:
		t.settle(s, e, v, now)
	case old.Kind != v.Kind:
		t.recast(s, e, l, old, v, now)
	case v.Kind == Bucket:
		e.rerate(old, v, now)
	case v.Kind == Window && !old.Window.SameCut(&v.Window):
		t.recast(s, e, l, old, v, now)
	}
	e.gen = v.gen
}

// rerate carries a bucket over to another rate or burst.
func (e *entry) rerate(old, v *version, now int64) {
	if e.state.At < now { // full since then, and that still counts for late news
		e.state = bucket.State{At: e.state.At}
	} else {
		e.state = old.Bucket.Convert(e.state, now, &v.Bucket)
	}
	if e.unsent.N != 0 {
		e.unsent.M = v.Bucket.RunFrom(e.unsent.N, old.Bucket.Start(e.unsent)).M
	}
}

// recast makes what is used of a key one amount of now, by another kind of limit or in
// other windows.
func (t *Table) recast(s *shard, e *entry, l *Limit, old, v *version, now int64) {
	used := t.usedLocked(s, e, old, now)
	for _, r := range e.rows(old) {
		if r.N != 0 {
			t.leaveLocked(s, row{l, e.hash, r})
		}
	}
	s.freeLog(e)
	e.blank(v)
	if used <= 0 {
		return
	}
	r := t.mark(v, now)
	r.N = used
	t.chargeEntry(s, e, v, now, r, bucket.Never)
}

// settle makes an entry of what peers told while the limit was unknown.
func (t *Table) settle(s *shard, e *entry, v *version, now int64) {
	u := *e.unknown()
	e.blank(v)
	for _, r := range u.rows() {
		if r.N != 0 {
			t.chargeEntry(s, e, v, now, r, v.staleDebt())
		}
	}
}

// staleDebt bounds the debt that amounts of a time without a definition can make.
func (v *version) staleDebt() int64 {
	if v.Kind == Bucket {
		return v.Bucket.DebtStale()
	}
	return 0
}

// add puts a charge on an entry of an unknown limit. Without windows, what is given back
// before it was taken is lost, as it would be on a full bucket.
func (u *unknownBody) add(r Row) {
	switch {
	case r.Per == 0 && u.per == 0:
		u.start = max(u.start, r.Start)
		u.n = max(saturate.Add(u.n, r.N), 0)
	case r.Per == 0, r.Start == u.start:
		u.n = saturate.Add(u.n, r.N)
	case u.per == 0: // windows from now on
		u.start, u.per = r.Start, r.Per
		u.n = saturate.Add(u.n, r.N)
	case r.Start > u.start:
		u.turn(r)
	case r.Start == u.before && u.old != 0 || r.Start+r.Per == u.start:
		u.before, u.old = r.Start, saturate.Add(u.old, r.N)
	}
}

// turn begins a newer window.
func (u *unknownBody) turn(r Row) {
	u.before, u.old = u.start, u.n
	if saturate.Add(u.start, u.per) != r.Start {
		u.before, u.old = math.MinInt64, 0
	}
	u.start, u.per, u.n = r.Start, r.Per, r.N
}

// rows is what is known, the older window first.
func (u *unknownBody) rows() (rows [2]Row) {
	if u.old != 0 {
		rows[0] = Row{u.old, u.before, u.start - u.before}
	}
	rows[1] = Row{u.n, u.start, u.per}
	return rows
}

// counted is how many events there are already where an amount would go.
func (u *unknownBody) counted(r Row) int64 {
	switch {
	case r.Per == 0, r.Start == u.start:
		return u.n
	case r.Start == u.before:
		return u.old
	}
	return 0
}

// merge is mergeLocked for a limit without a definition.
func (u *unknownBody) merge(saved *Saved, more []Row, exact bool) {
	other := unknownSaved(saved)
	for _, r := range more {
		other.add(r)
	}
	if exact {
		*u = other
		return
	}
	for _, r := range other.rows() {
		r.N = max(saturate.Sub(r.N, u.counted(r)), 0)
		u.add(r)
	}
}

// unknownSaved is a saved key of a limit without a definition: see [Table.Cut].
func unknownSaved(saved *Saved) unknownBody {
	return unknownBody{start: saved.At, per: int64(saved.Rem), n: saved.Counts[0], old: saved.Counts[1], before: saved.Counts[2]}
}
