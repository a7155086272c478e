package table

import (
	"math"
	"math/bits"

	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/internal/saturate"
	"github.com/stint-go/stint/window"
)

// What each kind does with an entry. The entry is ready: v, the definition in force, has
// keys to count, and the body is written for it.

// spendLocked asks for n ≥ 1 events of the entry in slot i. news says that what is
// admitted is to be told to peers, if v records. It reports whether to poke once the lock
// is free.
func (t *Table) spendLocked(s *shard, i int, v *version, now, n int64, news bool) (r Result, poke bool) {
	e := &s.entries[i]
	news = news && v.record
	switch v.Kind {
	case Bucket:
		var unrecorded bucket.Run
		run := &unrecorded
		if news {
			run = &e.unsent
		}
		r.Remaining, r.RetryAfter = v.Bucket.Spend(&e.state, run, now, n)
		r.ResetAfter = until(e.state, now)
	case Window:
		r = t.spendWindow(e.window(), v, now, n, news)
	default:
		r = s.spendLog(e, v, now, n, news)
	}
	if r.OK = r.RetryAfter == 0; !r.OK {
		return r, false
	}
	return r, v.record && t.touchedLocked(s, i, r.Remaining, now)
}

// touchedLocked marks slot i after its key has changed and left remain of its budget. It
// reports whether to poke.
func (t *Table) touchedLocked(s *shard, i int, left, now int64) bool {
	g, bit := &s.groups[i/groupSlots], slotBit(i)
	unsent := s.entries[i].pending()
	if unsent == 0 && g.dirty&bit == 0 {
		return false
	}
	return t.unmarked(g, bit, unsent, left) && t.markLocked(s, i, unsent, left, now)
}

func (t *Table) spendWindow(w *windowBody, v *version, now, n int64, news bool) (r Result) {
	wall := t.Wall(now)
	f := v.frameAt(wall)
	from := w.state.From
	charged, left, retry := v.Window.Take(&w.state, f, wall, n)
	w.follow(from, f)
	if retry > 0 {
		return Result{false, left, retry, v.Window.ResetAfter(w.state, f, wall)}
	}
	i := w.where(f)
	if !news { // what was below zero is settled as news, whoever tells of the n
		charged -= n
	}
	if v.record && charged != 0 {
		w.add(i, charged)
	}
	// When the budget is back does not depend on how much counts. (To copy the state so
	// soon after it was written would have the processor wait.)
	some := window.State{From: w.state.From}
	if some.Counts[i] = 1; i > 0 {
		some.Counts[0] = w.state.Counts[0]
	}
	return Result{true, left, 0, v.Window.ResetAfter(some, f, wall)}
}

func (s *shard) spendLog(e *entry, v *version, now, n int64, news bool) (r Result) {
	log := s.ownLog(e)
	r.Remaining, r.RetryAfter = v.Log.Take(log, now, n)
	r.ResetAfter = v.Log.ResetAfter(*log, now)
	if r.RetryAfter == 0 && news {
		e.log().add(n, now)
	}
	return r
}

// weighLocked is what a take of n ≥ 0 would get of the entry in slot i; -1 stands for an
// absent key.
func (t *Table) weighLocked(s *shard, i int, v *version, now, n int64) (r Result) {
	if i < 0 {
		return t.weighAbsent(v, now, n)
	}
	e := &s.entries[i]
	switch v.Kind {
	case Bucket:
		after, ok := v.Bucket.Take(e.state, now, n)
		if !ok {
			e.state = after // the clock may have gone back
		}
		return weighBucket(&v.Bucket, e.state, now, n, ok)
	case Window:
		f, wall := t.rollLocked(e.window(), v, now)
		return weighWindow(v, e.window().state, f, wall, n)
	}
	return weighLog(v, s.events(e), now, n)
}

func (t *Table) weighAbsent(v *version, now, n int64) Result {
	switch v.Kind {
	case Bucket:
		_, ok := v.Bucket.Take(full, now, n)
		return weighBucket(&v.Bucket, full, now, n, ok)
	case Window:
		wall := t.Wall(now)
		f := v.frameAt(wall)
		return weighWindow(v, window.State{From: f.From}, f, wall, n)
	}
	return weighLog(v, nil, now, n)
}

// fitsLocked reports whether a take of n ≥ 0 would pass. Like weighLocked it makes the
// entry stand at now.
func (t *Table) fitsLocked(s *shard, i int, v *version, now, n int64) bool {
	if i < 0 {
		return n <= v.most
	}
	e := &s.entries[i]
	switch v.Kind {
	case Bucket:
		after, ok := v.Bucket.Take(e.state, now, n)
		if !ok {
			e.state = after
		}
		return ok
	case Window:
		f, wall := t.rollLocked(e.window(), v, now)
		return v.Window.RetryAfter(e.window().state, f, wall, n) == 0
	}
	return v.Log.RetryAfter(s.events(e), now, n) == 0
}

func weighBucket(b *bucket.Limit, s bucket.State, now, n int64, ok bool) Result {
	r := Result{OK: ok, Remaining: b.Remaining(s, now), ResetAfter: b.ResetAfter(s, now)}
	if !ok {
		if r.RetryAfter = b.RetryAfter(s, now, n); r.RetryAfter == 0 {
			r.RetryAfter = bucket.Never // the end of time
		}
	}
	return r
}

func weighWindow(v *version, s window.State, f window.Frame, wall, n int64) Result {
	retry := v.Window.RetryAfter(s, f, wall, n)
	return Result{retry == 0, v.Window.Remaining(s, f, wall), retry, v.Window.ResetAfter(s, f, wall)}
}

func weighLog(v *version, log window.Log, now, n int64) Result {
	retry := v.Log.RetryAfter(log, now, n)
	return Result{retry == 0, v.Log.Remaining(log, now), retry, v.Log.ResetAfter(log, now)}
}

// usedLocked is how many events of an entry count at now, by v, the definition that it is
// written for; a part of an event counts as one.
func (t *Table) usedLocked(s *shard, e *entry, v *version, now int64) int64 {
	switch v.Kind {
	case Bucket:
		return v.Bucket.Used(e.state, now)
	case Window:
		wall := t.Wall(now)
		return v.Window.Used(e.window().state, v.frameAt(wall), wall)
	}
	return v.Log.Used(s.events(e), now)
}

// remainingLocked is how many events could be taken of an entry.
func (t *Table) remainingLocked(s *shard, e *entry, v *version, now int64) int64 {
	if v.Kind == Bucket {
		return v.Bucket.Remaining(e.state, now)
	}
	return max(v.most-t.usedLocked(s, e, v, now), 0)
}

// until is how long it takes from now until a bucket is full.
func until(s bucket.State, now int64) int64 {
	if s.At < now {
		return 0
	}
	d := s.At - now
	if s.Rem > 0 {
		d++
	}
	return d
}

// flat is every decision of a limit without entries.
func flat(k Kind) Result {
	if k == Unlimited {
		return Result{OK: true, Remaining: math.MaxInt64}
	}
	return Result{RetryAfter: bucket.Never}
}

// rollLocked makes a window's entry stand at now, and returns where that is.
func (t *Table) rollLocked(w *windowBody, v *version, now int64) (f window.Frame, wall int64) {
	wall = t.Wall(now)
	f = v.frameAt(wall)
	from := w.state.From
	v.Window.Roll(&w.state, f)
	w.follow(from, f)
	return f, wall
}

// where is the index of f's own window in the counts of a state that stands at f, and in
// unsent.
func (w *windowBody) where(f window.Frame) int {
	if w.state.From > f.From {
		return 1
	}
	return 0
}

// add records events of a window as unsent.
func (w *windowBody) add(i int, n int64) { w.unsent[i] = saturate.Add(w.unsent[i], n) }

// follow moves what is unsent along with the state, which stood at from and was then made
// to stand at f.
//
// What falls off the end is dropped: it is of a window that is over, and the one after it
// too, on this node's clock, and takes that long to fetch only if windows are shorter
// than the time between two drains.
func (w *windowBody) follow(from int64, f window.Frame) {
	if w.state.From != from {
		w.move(from, f)
	}
}

func (w *windowBody) move(from int64, f window.Frame) {
	switch to := w.state.From; {
	case from >= f.After: // the clock went back, and all counts in f's window now
		all := saturate.Add(w.unsent[0], w.unsent[1])
		w.unsent = [2]int64{}
		w.unsent[w.where(f)] = all
	case to == f.From && from >= f.From || to == f.To && from >= f.To: // another cut
	case to == f.From && from >= f.Before, to == f.To && from >= f.From:
		w.unsent = [2]int64{0, w.unsent[0]}
	default:
		w.unsent = [2]int64{}
	}
}

// add records events at a time, not before those of the last call, as unsent.
func (b *logBody) add(n, at int64) {
	if b.unsent == 0 {
		b.first, b.last = at, at
	}
	b.first, b.last = min(b.first, at), max(b.last, at)
	b.unsent = saturate.Add(b.unsent, n)
}

// run is where a take of the entry is to be recorded: in scratch if nobody will ask.
func (e *entry) run(v *version, scratch *bucket.Run) *bucket.Run {
	if v.record {
		return &e.unsent
	}
	return scratch
}

// markSpentLocked marks slot i, which has so much unsent and left remain of its budget,
// unless it has the marks it needs. It reports whether to poke once the lock is free.
func (t *Table) markSpentLocked(s *shard, i int, unsent, left, now int64) bool {
	return t.unmarked(&s.groups[i/groupSlots], slotBit(i), unsent, left) && t.markLocked(s, i, unsent, left, now)
}

// unmarked reports whether a slot with so much unsent lacks a mark that it should have.
func (t *Table) unmarked(g *group, bit uint8, unsent, left int64) bool {
	return g.dirty&bit == 0 || g.urgent&bit == 0 && t.pressing(unsent, left)
}

// markLocked marks slot i as dirty, and as urgent if it is. It reports whether to poke.
func (t *Table) markLocked(s *shard, i int, unsent, left, now int64) bool {
	g, bit := &s.groups[i/groupSlots], slotBit(i)
	if g.dirty&bit == 0 {
		g.dirty |= bit
		if s.dirtyCount++; s.dirtyCount == 1 {
			t.dirty.set(s.index)
		}
	}
	if g.urgent&bit != 0 || !t.pressing(unsent, left) {
		return false
	}
	g.urgent |= bit
	if s.urgentCount++; s.urgentCount == 1 {
		s.urgentSince = now
		t.urgent.set(s.index)
	}
	return !t.poked.Load() && t.poked.CompareAndSwap(false, true)
}

// pressing is the rule of urgency: |unsent| ≥ max(1, left/2N).
func (t *Table) pressing(unsent, left int64) bool {
	if unsent == 0 {
		return false
	}
	hi, lo := bits.Mul64(abs(unsent)+1, uint64(t.twoN.Load()))
	return hi != 0 || lo > uint64(left)
}

func (t *Table) poke() {
	if t.pokeFunc != nil {
		t.pokeFunc()
	}
}

func abs(n int64) uint64 {
	if n < 0 {
		return -uint64(n)
	}
	return uint64(n)
}
