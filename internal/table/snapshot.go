package table

import (
	"math/bits"
	"slices"

	"github.com/stint-go/stint/window"
)

// Saved is one key's state, raw, under the definition in force. Times are the table's own:
// of a bucket and a log the caller's clock, of a window cluster time.
type Saved struct {
	Hash   uint64
	At     int64          // of a bucket: when it is full again; of a window: the start of the newest
	Rem    uint64         // of a bucket: what comes on top of At (bucket.State)
	Counts [3]int64       // of a window, and those before it (window.State)
	Log    []window.Event // of a log
}

// dumpKeys and dumpEvents are after how many keys, or events of logs, a dump lets go of
// the shard.
const (
	dumpKeys   = 128
	dumpEvents = 4096
)

// Dump calls emit for every key that is not at rest at now and whose limit counts, without
// a lock held. Each shard is locked for some ten microseconds at a time; so keys are seen
// at different moments, each once, or more often if its shard grows meanwhile. What emit
// gets is valid until it returns. Bans are not in it.
func (t *Table) Dump(now int64, emit func(l *Limit, s *Saved)) {
	d := dump{t: t, now: now, limits: make([]*Limit, 0, dumpKeys), saved: make([]Saved, dumpKeys)}
	for i := range t.shards {
		s := &t.shards[i]
		for from, groups := 0, -1; from >= 0; {
			s.mu.Lock()
			if groups != len(s.groups) { // it grew meanwhile, and its entries have moved
				from, groups = 0, len(s.groups)
			}
			from = d.copyLocked(s, from)
			s.mu.Unlock()
			for j, l := range d.limits {
				emit(l, &d.saved[j])
			}
		}
	}
}

// dump is what one Dump works with.
type dump struct {
	t      *Table
	now    int64
	limits []*Limit
	saved  []Saved // as many as limits, and then some
	events []window.Event
}

// copyLocked copies entries from a group on. It returns the group to go on from, -1 at
// the end.
func (d *dump) copyLocked(s *shard, from int) int {
	d.limits, d.events = d.limits[:0], d.events[:0]
	if s.used == 0 {
		return -1
	}
	limits := *d.t.limits.Load()
	for at := from; at < len(s.groups); at++ {
		if len(d.limits)+groupSlots > dumpKeys || len(d.events) > dumpEvents {
			return at
		}
		g := &s.groups[at]
		for m := g.occupied(); m != 0; m &= m - 1 {
			i := at*groupSlots + bits.TrailingZeros8(m)
			if g.dirty&slotBit(i) == 0 && d.t.restsAt(s, &s.entries[i], d.now) {
				continue
			}
			l := limits[s.entries[i].limit-1]
			if v := l.current.Load(); v.Kind.counts() {
				d.t.refreshLocked(s, i, l, v, d.now)
				d.saved[len(d.limits)] = d.save(s, &s.entries[i])
				d.limits = append(d.limits, l)
			}
		}
	}
	return -1
}

func (d *dump) save(s *shard, e *entry) Saved {
	switch k := (Saved{Hash: e.hash}); e.flags & shape {
	case windowed:
		k.At, k.Counts = e.window().state.From, e.window().state.Counts
		return k
	case logged:
		from := len(d.events)
		d.events = append(d.events, s.events(e)...)
		k.Log = d.events[from:len(d.events):len(d.events)]
		return k
	default:
		k.At, k.Rem = e.state.At, e.state.Rem
		return k
	}
}

// Cut calls emit for every key whose hash is in [first, last] as Dump does, those of
// unknown limits too, and told for what was unsent of it, which is taken out of the table
// at the same moment: what has been drained, the cut included, is all that the saved
// states have of what was taken here. Neither is called with a lock held.
//
// What is at rest only for a short while counts still, where older events come on top.
//
// Of an unknown limit, At is when the newest of its amounts started, Rem how long that
// window is (0: none), and Counts the events in it, in the window before, and where that
// starts.
func (t *Table) Cut(now int64, first, last uint64, told func(l *Limit, hash uint64, r Row), emit func(l *Limit, s *Saved)) {
	d := dump{t: t, now: now, limits: make([]*Limit, 0, dumpKeys), saved: make([]Saved, dumpKeys)}
	c := cut{dump: &d, first: first, last: last}
	for i := t.place(first); i <= t.place(last); i++ {
		s := &t.shards[i]
		for from, groups := 0, -1; from >= 0; {
			s.mu.Lock()
			if groups != len(s.groups) { // it grew meanwhile, and its entries have moved
				from, groups = 0, len(s.groups)
			}
			from = c.copyLocked(s, from)
			s.mu.Unlock()
			for i := range c.told {
				c.told[i].tell(told)
			}
			for j, l := range d.limits {
				emit(l, &d.saved[j])
			}
		}
	}
}

type cut struct {
	*dump
	first, last uint64
	told        []row
}

// copyLocked is dump's, for the keys of the cut.
func (c *cut) copyLocked(s *shard, from int) int {
	c.limits, c.events, c.told = c.limits[:0], c.events[:0], c.told[:0]
	if from == 0 { // what was left beside entries that are gone
		c.leftLocked(s, func(r *row) bool { return r.hash >= c.first && r.hash <= c.last && s.find(r.hash, r.limit.index) < 0 })
	}
	if s.used == 0 {
		return -1
	}
	limits := *c.t.limits.Load()
	for at := from; at < len(s.groups); at++ {
		if len(c.limits)+groupSlots > dumpKeys || len(c.events) > dumpEvents {
			return at
		}
		g := &s.groups[at]
		for m := g.occupied(); m != 0; m &= m - 1 {
			i := at*groupSlots + bits.TrailingZeros8(m)
			if e := &s.entries[i]; e.hash >= c.first && e.hash <= c.last {
				c.entryLocked(s, i, limits[e.limit-1])
			}
		}
	}
	return -1
}

func (c *cut) entryLocked(s *shard, i int, l *Limit) {
	t, e, v := c.t, &s.entries[i], l.current.Load()
	if v.Kind.counts() {
		t.refreshLocked(s, i, l, v, c.now)
	}
	c.takeLocked(s, i, l)
	switch {
	case v.Kind == Unknown:
		u := e.unknown()
		c.saved[len(c.limits)] = Saved{Hash: e.hash, At: u.start, Rem: uint64(u.per), Counts: [3]int64{u.n, u.old, u.before}}
	case !v.Kind.counts() || t.restsAt(s, e, restingAt(c.now)):
		return
	default:
		c.saved[len(c.limits)] = c.save(s, e)
	}
	c.limits = append(c.limits, l)
}

// takeLocked takes out what is unsent of the entry in slot i, also what is left beside it.
func (c *cut) takeLocked(s *shard, i int, l *Limit) {
	e, g, bit := &s.entries[i], &s.groups[i/groupSlots], slotBit(i)
	if g.dirty&bit != 0 {
		s.dirtyCount--
		if g.urgent&bit != 0 {
			s.urgentCount--
		}
		g.dirty &^= bit
		g.urgent &^= bit
		for _, r := range e.rows(l.at(e.gen)) {
			if r.N != 0 {
				c.told = append(c.told, row{l, e.hash, r})
			}
		}
		e.told()
	}
	c.leftLocked(s, func(r *row) bool { return r.limit == l && r.hash == e.hash })
}

// leftLocked takes out what was left beside entries, of some keys.
func (c *cut) leftLocked(s *shard, of func(*row) bool) {
	if s.leftLocked() == 0 {
		return
	}
	s.aside.left = slices.DeleteFunc(s.aside.left, func(r row) bool {
		if !of(&r) {
			return false
		}
		c.told = append(c.told, r)
		return true
	})
}

// Keys calls emit for every key that there is an entry of and whose hash is in [first, last],
// at rest or not, without a lock held. Keys that come or go meanwhile may be in it or not.
func (t *Table) Keys(first, last uint64, emit func(l *Limit, hash uint64)) {
	type key struct{ limit, hash uint64 }
	var keys []key
	for i := t.place(first); i <= t.place(last); i++ {
		s := &t.shards[i]
		keys = keys[:0]
		s.mu.Lock()
		for at := range s.groups {
			for m := s.groups[at].occupied(); m != 0; m &= m - 1 {
				if e := &s.entries[at*groupSlots+bits.TrailingZeros8(m)]; e.hash >= first && e.hash <= last {
					keys = append(keys, key{uint64(e.limit), e.hash})
				}
			}
		}
		s.mu.Unlock()
		limits := *t.limits.Load()
		for _, k := range keys {
			emit(limits[k.limit-1], k.hash)
		}
	}
}
