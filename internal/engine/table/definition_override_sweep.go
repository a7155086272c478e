package table

// This file ends the overrides of idle keys, and frees the records of ended ones.

const (
	overridesPerSweep = 2 * keysPerShard // cells that one sweep examines in each shard
	prevRetention     = 3600e9           // ns for which override.prev dates refunds
)

// sweepOverridesLocked ends expired overrides and frees definitions that are no longer needed.
func (t *Table) sweepOverridesLocked(s *shard, now int64, held func(limit, hash uint64) bool) {
	if s.side == nil {
		return
	}
	m := &s.side.overrides
	for n := min(len(m.cells), overridesPerSweep); n > 0 && m.used > 0; n-- {
		o := &m.cells[m.hand]
		m.hand = m.next(m.hand)
		if o.empty() {
			continue
		}
		switch l := t.limit(o.limit()); {
		case o.active != nil && o.until <= now:
			t.settleOverrideLocked(s, l, o, l.current.Load(), now)
		case o.prev != nil && !s.needsPrev(l, o, now, held):
			s.recordChange(l, o.hash, nil, o.since)
		}
	}
}

// needsPrev reports whether a sweep must keep o.prev.
func (s *shard) needsPrev(l *Limit, o *override, now int64, held func(limit, hash uint64) bool) bool {
	// A hold can be settled long after the change. Its refund depends on how much of it has refilled
	// under the earlier definition (TestOverrideIsRememberedForAHold).
	if held != nil && held(l.id, o.hash) {
		return true
	}
	i := s.find(o.hash, l.index)
	if i < 0 {
		return false
	}
	e := &s.entries[i]
	switch o.state(e.gen == overrideGen) {
	case overridePaused, overrideDetached:
		// The entry is still written under prev. Without prev, its usage would be read under the base
		// (TestBlockingOverrideKeepsThePlansUsage).
		if e.gen == overrideGen {
			return true
		}
	case overrideEnded:
		// The record is what tells hasExcessDebt that a large debt is real. Without it, the next take would
		// discard the debt (TestDebtOutlastsItsOverride).
		if s.hasExcessDebt(e, l.at(e.gen), now) {
			return true
		}
	}
	return now-o.since <= prevRetention
}
