package table

import (
	"cmp"
	"math"
	"slices"

	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/window"
)

// Restore makes a key's state what was saved of it, or, where there is one already, no less
// used than that: of a bucket the later At counts, of windows the greater count of each, of
// logs the one with more in force at now. It is never recorded as unsent. Saved is as Dump gave it, with its times
// made this table's; whatever it holds, no call panics. Limits that do not count, and
// keys that have been at rest for longer than older news may take, are passed over. Where there is no room, the limit's overflow
// entry is restored.
func (t *Table) Restore(l *Limit, now int64, saved *Saved) {
	t.restore(l, saved.Hash, now, saved)
}

func (t *Table) restore(l *Limit, hash uint64, now int64, saved *Saved) {
	s := t.shard(hash)
	s.mu.Lock()
	v := l.current.Load()
	if !v.Kind.counts() || t.idle(v, restingAt(now), saved) {
		s.mu.Unlock()
		return
	}
	i := t.readyLocked(s, l, v, hash, now)
	fresh := i < 0
	if fresh {
		if i = t.insertLocked(s, l, v, hash, now); i < 0 {
			s.mu.Unlock()
			t.overflowed.Add(1)
			t.restore(l, l.overflow, now, saved)
			return
		}
	}
	e := &s.entries[i]
	switch v.Kind {
	case Bucket:
		e.state = v.Bucket.Later(e.state, bucketOf(&v.Bucket, saved))
	case Window:
		t.restoreWindow(e.window(), v, now, saved, fresh)
	default:
		t.restoreLog(s, e, v, now, saved)
	}
	poke := t.touchedLocked(s, i, t.remainingLocked(s, e, v, now), now)
	s.mu.Unlock()
	if poke {
		t.poke()
	}
}

// idle reports whether a saved key is at rest.
func (t *Table) idle(v *version, now int64, saved *Saved) bool {
	switch v.Kind {
	case Bucket:
		return saved.At < now
	case Window:
		return v.Window.AtRest(t.windowSaved(v, saved), t.Wall(now))
	}
	return v.Log.Used(logSaved(saved), now) == 0
}

// bucketOf is a saved bucket of a limit. Its Rem is from a peer or a file: the limit has its say
// on it, or more would remain than the burst.
func bucketOf(b *bucket.Limit, saved *Saved) bucket.State {
	return b.Later(full, bucket.State{At: saved.At, Rem: saved.Rem})
}

// windowSaved is a saved window, which begins where the limit begins one.
func (t *Table) windowSaved(v *version, saved *Saved) window.State {
	return window.State{From: v.Window.Frame(saved.At).From, Counts: saved.Counts}
}

func (t *Table) restoreWindow(w *windowBody, v *version, now int64, saved *Saved, fresh bool) {
	f, _ := t.rollLocked(w, v, now)
	other := t.windowSaved(v, saved)
	if v.Window.Roll(&other, f); fresh { // more given back than has been heard of is less than nothing
		w.state = w.meet(other, f)
		return
	}
	w.later(other, f)
}

// later makes counts no less than those of other, which was rolled to the same moment.
func (w *windowBody) later(other window.State, f window.Frame) {
	other = w.meet(other, f)
	for i := range other.Counts {
		w.state.Counts[i] = max(w.state.Counts[i], other.Counts[i])
	}
}

// meet has w, with what is unsent of it, and other stand at the same window: the later one.
func (w *windowBody) meet(other window.State, f window.Frame) window.State {
	if from := w.state.From; other.From > from { // the other one is a window ahead
		w.state = window.State{From: other.From, Counts: shift(w.state.Counts)}
		w.follow(from, f)
	} else if other.From < from {
		other = window.State{From: from, Counts: shift(other.Counts)}
	}
	return other
}

// shift is counts as seen from one window later.
func shift(c [3]int64) [3]int64 { return [3]int64{0, c[0], c[1]} }

func (t *Table) restoreLog(s *shard, e *entry, v *version, now int64, saved *Saved) {
	var other window.Log
	for _, ev := range logSaved(saved) {
		v.Log.Charge(&other, now, ev.At, ev.N)
	}
	log := s.ownLog(e)
	if v.Log.Used(other, now) > v.Log.Used(*log, now) {
		*log = other
	}
}

// logSaved is a saved log, in order and without what no log holds.
func logSaved(saved *Saved) window.Log {
	log := window.Log(saved.Log)
	sorted := slices.IsSortedFunc(log, func(a, b window.Event) int { return cmp.Compare(a.At, b.At) })
	if sorted && !slices.ContainsFunc(log, func(e window.Event) bool { return e.N <= 0 }) {
		return log
	}
	log = slices.DeleteFunc(slices.Clone(log), func(e window.Event) bool { return e.N <= 0 })
	slices.SortFunc(log, func(a, b window.Event) int { return cmp.Compare(a.At, b.At) })
	return log
}

// Other is a key as another node has it.
type Other struct {
	*Saved
	As    *Def  // the definition by which it is saved
	More  []Row // what has been spent here that it does not have, but for what is unsent
	Lack  []Row // what it has that is not counted here, and is to be, whichever is more
	Exact bool  // all that there is here is in it, in More or unsent
}

// Nothing is a key of a limit as a node has it that counts nothing of it.
func (t *Table) Nothing(l *Limit, hash uint64, now int64) Other {
	def := l.Def()
	o := Other{Saved: &Saved{Hash: hash, At: t.Wall(now)}, As: def}
	switch def.Kind {
	case Bucket:
		o.At = full.At
	case Unknown:
		o.At = math.MinInt64
	}
	return o
}

// Merge makes a key's state no less used than another node's with what has been spent
// here on top; or just that, if it is Exact. Else it is as Restore.
func (t *Table) Merge(l *Limit, now int64, o Other) { t.merge(l, o.Hash, now, o) }

func (t *Table) merge(l *Limit, hash uint64, now int64, o Other) {
	s := t.shard(hash)
	s.mu.Lock()
	v := l.current.Load()
	i := s.find(hash, l.index)
	if !t.mergeable(v, now, &o, i >= 0) {
		s.mu.Unlock()
		return
	}
	if i < 0 {
		if i = t.insertLocked(s, l, v, hash, now); i < 0 {
			s.mu.Unlock()
			t.overflowed.Add(1)
			o.Exact = false
			t.merge(l, l.overflow, now, o)
			return
		}
	}
	poke := t.mergeLocked(s, l, v, i, now, o)
	s.mu.Unlock()
	if poke {
		t.poke()
	}
}

// mergeable reports whether what was saved means anything to a limit that is v; here, that
// there is an entry of the key.
func (t *Table) mergeable(v *version, now int64, o *Other, here bool) bool {
	switch {
	case v.Kind == Unlimited, v.Kind == Blocked:
		return false
	case o.As.Kind == Unknown:
		return true
	case !o.As.Kind.counts(), v.Kind == Unknown:
		return false
	}
	return len(o.More) > 0 || o.Exact && here || !t.idle(v.like(o.As), restingAt(now), o.Saved)
}

// like is v if that is as, or a version to read as by.
func (v *version) like(as *Def) *version {
	if v.Def == *as {
		return v
	}
	return newVersion(*as, 0, false)
}

func (t *Table) mergeLocked(s *shard, l *Limit, v *version, i int, now int64, o Other) (poke bool) {
	e := &s.entries[i]
	t.refreshLocked(s, i, l, v, now)
	rows := e.rows(v)
	more := append(slices.Clone(o.More), rows[:]...)
	for k := range s.leftLocked() {
		if r := &s.aside.left[k]; r.limit == l && r.hash == e.hash {
			more = append(more, r.Row)
		}
	}
	if !o.Exact {
		for _, r := range o.Lack {
			t.chargeEntry(s, e, v, now, r, bucket.Never)
		}
	}
	saved, first := t.recut(v, now, o.Saved, o.As)
	more = append(first[:len(first):len(first)], more...)
	slices.SortFunc(more, func(a, b Row) int { // by time, but what was given back comes off last
		return cmp.Or(cmp.Compare(min(b.N, 0), min(a.N, 0)), cmp.Compare(a.Start, b.Start))
	})
	switch v.Kind {
	case Bucket:
		state := bucketOf(&v.Bucket, saved)
		for _, r := range more {
			if r.N != 0 {
				state, _ = v.Bucket.Charge(state, now, v.Bucket.RunFrom(r.N, t.startOf(r, now)), bucket.Never)
			}
		}
		if !o.Exact {
			state = v.Bucket.Later(e.state, state)
		}
		e.state = state
	case Window:
		t.mergeWindow(e.window(), v, now, t.windowSaved(v, saved), more, o.Exact)
	case Unknown:
		e.unknown().merge(saved, more, o.Exact)
		return false
	default:
		t.mergeLog(s, e, v, now, saved, more, o.Exact)
	}
	return t.touchedLocked(s, i, t.remainingLocked(s, e, v, now), now)
}

// recut is what was saved under a definition, in the terms of v, the one in force, and
// amounts that come on top.
func (t *Table) recut(v *version, now int64, saved *Saved, as *Def) (*Saved, []Row) {
	old := v.like(as)
	switch {
	case as.Kind == v.Kind && v.Kind == Bucket:
		s := *saved
		if as.Bucket != v.Bucket {
			b := bucketOf(&as.Bucket, saved)
			if b.At >= now {
				b = as.Bucket.Convert(b, now, &v.Bucket)
			} else if b.Rem > 0 { // parts of another nanosecond
				b = bucket.State{At: b.At + 1}
			}
			s.At, s.Rem = b.At, b.Rem
		}
		return &s, nil
	case as.Kind == v.Kind && (v.Kind != Window || as.Window.SameCut(&v.Window)):
		return saved, nil
	}
	blank := &Saved{Hash: saved.Hash, At: t.Wall(now)}
	if v.Kind == Bucket {
		blank.At = full.At
	}
	r := t.mark(v, now)
	switch as.Kind {
	case Unknown:
		u := unknownSaved(saved)
		rows := u.rows()
		return blank, rows[:]
	case Bucket:
		r.N = as.Bucket.Burst() - as.Bucket.Remaining(bucketOf(&as.Bucket, saved), now)
	case Window:
		wall := t.Wall(now)
		r.N = as.Window.Used(t.windowSaved(old, saved), as.Window.Frame(wall), wall)
	case Log:
		r.N = as.Log.Used(logSaved(saved), now)
	}
	return blank, []Row{r}
}

func (t *Table) mergeWindow(w *windowBody, v *version, now int64, other window.State, more []Row, exact bool) {
	f, wall := t.rollLocked(w, v, now)
	v.Window.Roll(&other, f)
	for _, r := range more {
		if r.N != 0 {
			from, per := t.windowOf(v, f, wall, r)
			v.Window.Charge(&other, f, from, per, r.N)
		}
	}
	if exact {
		w.state = w.meet(other, f)
	} else {
		w.later(other, f)
	}
}

func (t *Table) mergeLog(s *shard, e *entry, v *version, now int64, saved *Saved, more []Row, exact bool) {
	var other window.Log
	for _, ev := range logSaved(saved) {
		v.Log.Charge(&other, now, ev.At, ev.N)
	}
	for _, r := range more {
		if r.N != 0 {
			v.Log.Charge(&other, now, t.startOf(r, now), r.N)
		}
	}
	log := s.ownLog(e)
	if exact || v.Log.Used(other, now) > v.Log.Used(*log, now) {
		*log = other
	}
}
