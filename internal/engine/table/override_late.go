package table

import (
	"math"
	"slices"
)

// A window's usage moves to the window that is current when its definition changes. A change that
// arrives late must therefore be made as of its own time, or nodes would count the same events in
// different windows.

// rewindLocked prepares a key for a change to next that was made at the given time. It returns the
// time as of which to convert the key, and the events of a later window, which it has removed.
func (t *Table) rewindLocked(s *shard, l *Limit, hash uint64, next *Def, at, now int64) (_, later int64) {
	if at >= now || !next.Kind.stateful() {
		return now, 0
	}
	i := s.find(hash, l.index)
	if i < 0 {
		return now, 0
	}
	e := &s.entries[i]
	old := s.versionOf(l, e)
	if old.Kind != Window || old.hasWindowsOf(next) {
		return now, 0
	}
	if o := s.override(l, hash); o != nil && (o.prev == nil || !old.hasWindowsOf(&o.prev.Def)) {
		at = max(at, o.since)
	}
	if e.gen != overrideGen {
		at = max(at, l.alignedSince(old))
	}
	w := e.window()
	f, _ := t.rollLocked(w, old, now)
	switch {
	case w.currentIndex(f) != 0:
		return now, 0
	case t.Wall(at) >= f.From:
		return min(at, now), 0
	}
	for _, r := range e.rows(old) {
		if r.N != 0 {
			t.spillLocked(s, row{l, hash, r})
		}
	}
	e.clearUnsent()
	counts := w.state.Counts
	w.state.From, w.state.Counts = f.Before, [3]int64{counts[1], counts[2]}
	return max(at, t.monotonic(f.Before)), counts[0]
}

// rechargeLocked counts the events that rewindLocked has removed.
func (t *Table) rechargeLocked(s *shard, l *Limit, hash uint64, now, n int64) {
	if n <= 0 {
		return
	}
	i, v := s.find(hash, l.index), t.usageVersionLocked(s, l, hash, now)
	t.refreshLocked(s, i, l, v, now)
	r := t.mark(v, now)
	r.N = n
	t.chargeEntry(s, &s.entries[i], v, now, r, 0)
}

func (v *version) hasWindowsOf(d *Def) bool { return d.Kind == Window && v.Window.SameCut(&d.Window) }

// alignedSince returns since when the base definitions have had the windows of v.
func (l *Limit) alignedSince(v *version) int64 {
	since := v.since
	for _, before := range slices.Backward(*l.history.Load()) {
		if !before.Kind.stateful() {
			continue
		}
		if !v.hasWindowsOf(&before.Def) {
			return since
		}
		since = before.since
	}
	return math.MinInt64
}
