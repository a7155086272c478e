package engine

import (
	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/engine/table"
	"github.com/stint-go/stint/internal/saturate"
)

// applyUpdates applies the deltas and records of one batch. Buckets and logs discard a refund above
// their usage, so holds add their events before any of them refunds.
func (e *Engine) applyUpdates(now int64, out *gossip.Output) {
	overdrawn := e.overdrawnKeys(now, out)
	var later, refunds []*gossip.Record
	for i := range out.Records {
		r := &out.Records[i].New
		if e.precedesRefunds(r) || overdrawn[keyID{r.Limit, r.Hash}] && !e.settlesWithRefund(r) {
			e.applyRecord(now, *r)
		} else {
			later = append(later, r)
		}
	}
	out.Charges = e.dropDuplicateRefunds(now, out.Resets, out.Charges)
	e.applied += int64(len(out.Charges))
	e.applyDeltas(now, out.Charges...)
	for _, r := range later {
		if e.settlesWithRefund(r) {
			refunds = append(refunds, r)
		} else {
			e.applyRecord(now, *r)
		}
	}
	if len(refunds) == 0 {
		return
	}
	for _, r := range refunds {
		e.applyRecord(now, *r)
	}
	for i := range out.Records {
		e.placeAfterRefunds(now, &out.Records[i].New)
	}
}

// overdrawnKeys returns the keys for which a batch with records refunds more than their usage. Their
// records must have come first at the origin.
func (e *Engine) overdrawnKeys(now int64, out *gossip.Output) (keys map[keyID]bool) {
	if len(out.Records) == 0 {
		return nil
	}
	for i := range out.Charges {
		c := &out.Charges[i]
		if c.N >= 0 {
			continue
		}
		if l := e.table.Lookup(c.Limit); l != nil && e.table.KeptUsage(l, c.Hash, now) < -c.N {
			if keys == nil {
				keys = make(map[keyID]bool)
			}
			keys[keyID{c.Limit, c.Hash}] = true
		}
	}
	return keys
}

// applyDeltas applies remote deltas to the table. They arrive grouped by origin and limit.
func (e *Engine) applyDeltas(now int64, deltas ...gossip.Charge) {
	for len(deltas) > 0 {
		origin, limit := deltas[0].Origin, deltas[0].Limit
		n, events := 0, int64(0)
		e.hashes = e.hashes[:0]
		for ; n < min(len(deltas), flushEntries) && deltas[n].Origin == origin && deltas[n].Limit == limit; n++ {
			e.hashes = append(e.hashes, deltas[n].Hash)
			events = saturate.Add(events, max(deltas[n].N, 0))
		}
		if l := e.limitOf(limit); l == nil {
			e.dropped = saturate.Add(e.dropped, events)
		} else if l.Def().Shared || !l.Defined() { // a local limit ignores peers
			e.recordUsage(now, origin, limit, events)
			e.applyToLimit(now, l, deltas[:n], e.hashes)
		}
		deltas = deltas[n:]
	}
}

// applyToLimit applies the deltas of one limit, whose hashes are given. A peer flushes in hash
// order, so they reach the table shard by shard.
func (e *Engine) applyToLimit(now int64, l *table.Limit, deltas []gossip.Charge, hashes []uint64) {
	prepared := 0
	for i := range deltas {
		if i == prepared {
			prepared += e.table.Prepare(now, hashes[i:])
		}
		c := &deltas[i]
		e.turns.observe(c)
		def := usageDefFor(now, l, c.Hash, c.N)
		debt := e.keyDebt(now, def, keyID{c.Limit, c.Hash}, min(c.Start, now-c.Lag), c.Per)
		if def.Kind == table.Bucket && e.predatesChange(l, c) {
			debt = e.keyDebt(now, def, keyID{c.Limit, c.Hash}, now-bucket.FreshFor, 0) // the change leaves one burst of debt
		} else if l.Lends() && c.Lag == 0 && def.Kind == table.Bucket {
			debt = def.Bucket.MaxDebt()
		} else if e.crossedDowngrade(now, l, def, c.Hash, c.Origin, c.Start) {
			debt = 0
		}
		if at, moved := e.movedAt(now, l, c); moved {
			e.table.ChargeAt(l, c.Hash, now, e.alignedRow(c), at, debt)
		} else if c.Lag > 0 && def.Kind == table.Bucket {
			e.chargeLate(now, l, def, c.Hash, e.alignedRow(c), debt, now-memory(def))
		} else {
			e.table.Charge(l, c.Hash, now, e.alignedRow(c), debt)
		}
	}
	e.recordExcess(now, l)
}

// usageDefFor returns the definition under which a change of n events counts.
func usageDefFor(now int64, l *table.Limit, hash uint64, n int64) *table.Def {
	if n > 0 {
		return l.ChargeDef(hash, now)
	}
	return l.UsageDef(hash, now)
}

// movedAt returns when a change of the key's definition would have moved a window's delta, if that
// has arrived after the change.
func (e *Engine) movedAt(now int64, l *table.Limit, c *gossip.Charge) (at int64, moved bool) {
	if c.Per == 0 {
		return 0, false
	}
	at, changed := l.ChangedFor(c.Hash, now)
	if into := saturate.Sub(e.table.Wall(at), c.Start); !changed || c.Last > at || into < 0 || into >= c.Per {
		return 0, false
	}
	own := l.MarkFor(c.Hash, at)
	return at, own.Start != c.Start || own.Per != c.Per
}

// predatesChange reports whether a window's delta may have been counted before the limit's last change.
func (e *Engine) predatesChange(l *table.Limit, c *gossip.Charge) bool {
	if c.Per == 0 {
		return false
	}
	at, changed := l.Changed()
	return changed && at >= c.First-e.cfg.Sync
}

// crossedDowngrade reports whether origin may have allowed events at start under a higher burst than
// that of def. It then caps them at the new burst when the override reaches it.
func (e *Engine) crossedDowngrade(now int64, l *table.Limit, def *table.Def, hash, origin uint64, start int64) bool {
	since := saturate.Sub(start, e.cfg.Sync/2)
	if l.Lends() {
		since = saturate.Add(start, e.cfg.Sync) // a loan under def may exceed its burst
	} else if start < now-2*e.cfg.Sync {
		return false // without an owner, older events may be overshoot, which is repaid
	}
	if since > e.overriddenAt || def.Kind != table.Bucket || def.Strict || !l.HasOverrides() {
		return false
	}
	if o, _ := e.OverrideAt(now, l, hash); o == nil || o.Writer == origin && e.overriddenAt != now {
		return false // a writer sends its earlier takes first
	}
	last := l.LastChange(hash, now)
	if last.Def.Kind == table.Unknown && e.changedSince(now, l, hash, since) { // the key was idle here
		last = table.Change{Def: *l.UsageBase(), At: since}
	}
	burst, _ := last.Def.Extent()
	return last.At >= since && burst > def.Bucket.Burst()
}

// maxDebt returns how far a delta may push a bucket below empty. Recent deltas count in full.
// One older than bucket.FreshFor causes at most one burst of debt, even if the peer was only
// slow.
func (e *Engine) maxDebt(now int64, def *table.Def, start, per int64) int64 {
	switch {
	case def.Kind != table.Bucket:
		return 0
	case per != 0 || now-start < bucket.FreshFor:
		return def.Bucket.Debt(e.activeNodes(now))
	}
	return def.Bucket.DebtStale()
}

// limitOf returns the limit with the given ID, registering it as unknown if necessary. It
// returns nil if there are too many limits.
func (e *Engine) limitOf(id uint64) *table.Limit {
	if e.lastLimit == nil || e.lastLimit.ID() != id {
		l := e.table.Lookup(id)
		if l == nil {
			var err error
			if l, err = e.table.Learn(id, table.Def{}); err != nil {
				return nil
			}
		}
		e.lastLimit = l
	}
	return e.lastLimit
}

// activeNodes returns how many nodes, including this one, recent deltas may come from. It
// includes nodes that just died, whose updates may be in flight, and at least one peer.
func (e *Engine) activeNodes(now int64) int {
	if now-e.shrankAt >= bucket.FreshFor {
		e.recentNodes = e.nodes
	}
	return max(e.recentNodes, 2)
}
