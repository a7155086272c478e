package replica

import (
	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/engine/table"
)

// Takes commute, but conversions and refunds do not. A peer applies a batch by kind of update, so
// this node ends a batch where the order matters. A receiver cannot order the updates of different
// nodes, and has a key compared if they may have crossed.

// flushNow flushes all unsent usage without postponing urgent flushes.
func (e *Engine) flushNow(now int64) {
	pace := e.pace
	e.flush(now, false)
	e.pace = pace
}

// beforeOverride makes peers apply a key's usage so far before the change of its override.
func (e *Engine) beforeOverride(now int64, l *table.Limit, hash uint64) {
	exists, unsent := l.Entry(hash)
	if unsent != 0 || l.Spilled(hash) {
		e.flushNow(now)
	}
	if exists {
		e.ledger.EndBatch()
	}
}

// beforeHold logs a sliding log's refunds, which would otherwise remove the events of a later hold.
func (e *Engine) beforeHold(now int64, l *table.Limit, hash uint64) {
	if l.UsageDef(hash, now).Kind == table.Log && l.Spilled(hash) {
		e.flushNow(now)
	}
}

// beforeSettle is beforeHold for a settlement that refunds n events. It reports whether a peer may
// have less usage than that, in which case the order of the key's takes decides how much is refunded.
func (e *Engine) beforeSettle(now int64, l *table.Limit, hash uint64, n int64) (ordered bool) {
	e.beforeHold(now, l, hash)
	if n <= 0 {
		return false
	}
	used, _ := e.table.Used(l, hash, now)
	_, unsent := l.Entry(hash)
	ordered = used-max(unsent, 0) < n
	isLog := l.UsageDef(hash, now).Kind == table.Log // the refund may remove a slightly later take
	if (ordered || isLog) && unsent != 0 {
		e.flushNow(now)
	}
	return ordered
}

// beforeRefund makes peers apply a key's holds before a refund that may include their events.
func (e *Engine) beforeRefund(l *table.Limit, hash uint64) {
	if e.hasHolds(l.ID(), hash) {
		e.ledger.EndBatch()
	}
}

// normalDelay is how long after the batch interval a batch still counts as prompt, in nanoseconds.
const normalDelay = 10_000_000

// heldUp returns by how much an update's delay exceeds that of a prompt one.
func (e *Engine) heldUp(delay int64) int64 { return delay - e.ledger.Gap() - normalDelay }

// doubt has a key compared with origin, whose update of it arrived after the given delay.
func (e *Engine) doubt(now int64, origin, hash uint64, delay int64) {
	e.ledger.Doubt(now, origin, hash, e.heldUp(delay), e.size() > keysPerSummary)
}

// checkCrossed has the keys of a batch compared if their result may depend on when it arrived: it was held
// up, or has crossed a change of their definition. The ledger does so for all keys of a batch that is
// over a second late.
func (e *Engine) checkCrossed(now int64, out *gossip.Output) {
	// The origin cannot have known of a change that was made here since then.
	delay, since := now-out.Logged, out.Logged-e.cfg.Sync-e.roundTrip
	prompt := e.heldUp(delay) <= 0
	if out.Origin == 0 || prompt && max(e.redefinedAt, e.overriddenAt) < since {
		return
	}
	check := func(limit, hash uint64, unordered bool) {
		l := e.limitOf(limit)
		if l == nil {
			return
		}
		crossed := e.changedSince(now, l, hash, since)
		if crossed && prompt && e.redefinedAt < since {
			o, _ := e.OverrideAt(now, l, hash)
			crossed = o != nil && o.Writer != out.Origin // a writer sends its updates in order
		}
		redated := delay > e.cfg.Sync && l.UsageDef(hash, now).Kind == table.Log // by coalescing
		if crossed || redated || unordered && delay > e.cfg.Sync/2 && !prompt {
			e.doubt(now, out.Origin, hash, delay)
		}
	}
	for _, o := range out.Overrides {
		if l, _ := e.layerOf(o); l != nil {
			check(l.ID(), o.Hash, true)
		}
	}
	for _, r := range out.Resets {
		check(r.Limit, r.Hash, true)
	}
	for i := range out.Charges {
		c := &out.Charges[i]
		held := e.hasHolds(c.Limit, c.Hash) // a hold's refund may have overtaken the take
		check(c.Limit, c.Hash, c.N < 0 || held)
	}
	for i := range out.Records {
		if r := &out.Records[i].New; r.Kind == gossip.RecordHold && r.Slots() == 0 {
			others := e.heldKeyOf(keyID{r.Limit, r.Hash}).holds > 1 // one of them may have expired in the meantime
			check(r.Limit, r.Hash, !r.Open || r.Until <= now || others)
		}
	}
}

// changedSince reports whether a key's definition has changed since the given time.
func (e *Engine) changedSince(now int64, l *table.Limit, hash uint64, since int64) bool {
	if at, changed := l.ChangedFor(hash, now); changed && at >= since {
		return true
	}
	if at, changed := l.Changed(); changed && at >= since && !l.DefFor(hash, now).Kind.Stateful() {
		return true // a blocked key's first usage is kept under the limit's definition
	}
	if active, removed := e.ledger.OverrideCount(); active+removed == 0 {
		return false
	}
	o, _ := e.OverrideAt(now, l, hash)
	wall := e.table.Wall(since) // the table notes no change for a key without usage
	return o != nil && (int64(o.Version) >= wall || wall <= o.Until && o.Until <= e.table.Wall(now))
}
