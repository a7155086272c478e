package table

import "slices"

// Change is a definition and the time of a change.
type Change struct {
	Def Def
	At  int64
}

// maxHistory is the number of definitions that [Limit.History] returns.
const maxHistory = 64

// Paused reports whether the limit is Unlimited or Blocked. Its keys keep their usage under the last
// definition that counted events.
func (l *Limit) Paused() bool { return l.current.Load().Kind.constant() }

// usageBase returns the base definition under which usage is kept.
func (l *Limit) usageBase() *version {
	v := l.current.Load()
	if v.Kind.constant() {
		if kept := l.beforePause.Load(); kept != nil {
			return kept
		}
	}
	return v
}

// History returns the limit's latest definitions, oldest first, and when each became active.
func (l *Limit) History() (changes []Change) {
	history := *l.history.Load()
	for _, v := range history[max(len(history)-maxHistory, 0):] {
		changes = append(changes, Change{v.Def, v.since})
	}
	return changes
}

// Inherit adopts the result of [Limit.History] on another node or before a restart. Unless force is
// set, it keeps its own history if that reaches further back. The active definition stays.
func (l *Limit) Inherit(changes []Change, force bool) {
	l.table.mu.Lock()
	defer l.table.mu.Unlock()
	ours := *l.history.Load()
	active := ours[len(ours)-1]
	if len(changes) == 0 || active.Kind == Unknown {
		return
	}
	if last := changes[len(changes)-1]; last.Def != active.Def {
		changes = append(slices.Clip(changes), Change{active.Def, max(active.since, last.At)})
	}
	better := len(changes) > len(ours) || len(changes) == len(ours) && changes[len(changes)-1].At < active.since
	if !better && !force {
		return
	}
	var history []*version
	var counting *version
	for _, c := range changes {
		v := l.detachedVersion(c.Def)
		v.since = c.At
		history = append(history, v)
		if v.Kind.Stateful() {
			counting = v
		}
	}
	l.history.Store(&history)
	if l.Paused() && counting != nil && counting.Def != l.usageBase().Def && len(*l.versions.Load()) < maxGeneration {
		l.beforePause.Store(l.appendVersionLocked(counting.Def, counting.since))
		l.current.Store(l.appendVersionLocked(active.Def, changes[len(changes)-1].At))
	}
}

// detachedVersion returns a version of d that is not a generation of l, and not yet in the pool.
func (l *Limit) detachedVersion(d Def) *version {
	v := newVersion(d, overrideGen, d.Shared && l.table.record)
	v.limit = l.index
	return v
}

// LastChange returns when a key's override last changed, and the definition that its usage had
// before. That is Unknown if the key had no usage or the change is forgotten.
func (l *Limit) LastChange(hash uint64, now int64) Change {
	if o := l.overrideAt(hash, now); o.prev != nil {
		return Change{o.prev.Def, o.since}
	}
	return Change{}
}

// SetLastChange adopts the result of [Limit.LastChange] on a node with the same override. kept says
// that the key's usage is still under c.Def.
func (l *Limit) SetLastChange(hash uint64, now int64, c Change, kept bool) {
	t := l.table
	s, now := t.lock(hash, now)
	defer s.mu.Unlock()
	v := t.versionLocked(s, l, hash, now)
	i := s.find(hash, l.index)
	if usage := t.usageVersionLocked(s, l, hash, now); i >= 0 && usage.Kind.Stateful() {
		t.refreshLocked(s, i, l, usage, now)
	}
	var prev *version
	if c.Def.Kind.Stateful() {
		prev = l.detachedVersion(c.Def)
	}
	switch {
	case v.Kind.Stateful():
	case kept && prev != nil && v.Kind.constant():
		if i >= 0 {
			t.switchLocked(s, l, hash, prev, now)
		} else if t.insertLocked(s, l, prev, hash, now) < 0 {
			return
		}
	case i < 0 || s.entries[i].gen != overrideGen:
	case v.gen == overrideGen && prev != nil: // the other node's entry is idle
		t.switchLocked(s, l, hash, prev, now)
		s.entries[i].gen = overrideGen
	case v.gen != overrideGen && l.usageBase().Kind.Stateful():
		t.switchLocked(s, l, hash, l.usageBase(), now)
	default:
		return // the entry depends on override.prev
	}
	if o := s.override(l, hash); o != nil {
		o.prev, o.since = prev, c.At
		s.removeIfEmpty(l, o)
	} else if prev != nil {
		s.ensureSide().overrides.add(override{hash: hash, prev: prev, since: c.At})
		l.overrides.Add(1)
	}
}

// UsageBase returns the active definition or, if the limit is paused, the one before the pause.
func (l *Limit) UsageBase() *Def { return &l.usageBase().Def }
