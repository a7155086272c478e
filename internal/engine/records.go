package engine

import (
	"errors"
	"maps"

	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/table"
)

var (
	// ErrNoHold means that a hold is unknown, already settled or no longer retained.
	ErrNoHold = errors.New("no such hold: already settled or released, or expired too long ago")
	// ErrTooManyHolds means that the maximum number of holds and bans has been reached.
	ErrTooManyHolds = errors.New("too many holds and bans: settle holds or use a shorter TTL")
)

// maxLocal limits the holds on unshared limits. maxHolds limits the total during a state
// transfer, and is more than a correct donor sends.
const (
	maxLocal = 100_000
	maxHolds = 2 * maxLocal
)

// holdID identifies a hold across the cluster.
type holdID struct{ maker, id uint64 }

// holdState is a hold as applied to the table. An open hold counts in full until it expires,
// and then as zero. A settled hold counts as its actual usage, even if it had expired.
type holdState struct {
	record  gossip.Record
	charged int64 // events that the table currently counts
	shared  bool
}

// due returns how many events the hold should count as at now.
func (h *holdState) due(now int64) int64 {
	if h.record.Open && now >= h.record.Until {
		return 0
	}
	return h.record.N
}

// Hold registers a hold of n events that expires at until. The caller has already consumed them
// with table.Hold, which returned mark. On error the events are refunded.
func (e *Engine) Hold(now int64, l *table.Limit, hash uint64, n int64, mark table.Row, until int64) (maker, id uint64, err error) {
	maker, id = e.cfg.Ledger.Incarnation, e.cfg.Ledger.Rand()
	if err := e.HoldNamed(now, l, hash, id, n, mark, until); err != nil {
		return 0, 0, err
	}
	return maker, id, nil
}

// HoldNamed is like [Engine.Hold] with a random id chosen by the caller.
func (e *Engine) HoldNamed(now int64, l *table.Limit, hash, id uint64, n int64, mark table.Row, until int64) error {
	r := gossip.Record{
		Kind: gossip.RecordHold, Limit: l.ID(), Hash: hash, Maker: e.cfg.Ledger.Incarnation, ID: id,
		Open: true, N: n, Start: mark.Start, Per: mark.Per, Until: until,
	}
	h := &holdState{record: r, charged: n, shared: l.Def().Shared}
	if !h.shared && e.localHolds >= maxLocal || !e.put(now, h, r) {
		mark.N = -n
		e.table.Charge(l, hash, now, mark, 0)
		return ErrTooManyHolds
	}
	e.trackHold(h)
	e.processOutput(now)
	return nil
}

// HeldBy returns the ID of the limit of an open or settled hold, or 0 if the hold is unknown.
func (e *Engine) HeldBy(maker, id uint64) (limit uint64) {
	if h := e.holds[holdID{maker, id}]; h != nil {
		return h.record.Limit
	}
	return 0
}

// put updates h's record and, if its limit is shared, replicates it. It reports whether it
// succeeded.
func (e *Engine) put(now int64, h *holdState, r gossip.Record) bool {
	if h.shared {
		if !e.ledger.Put(now, r) {
			return false
		}
		r, _ = e.ledger.Record(r.Key())
	}
	h.record = r
	return true
}

// Settle ends a hold with its actual usage, which may exceed the amount held. An expired hold
// can still be settled for twice PartitionMemory. Its events were available to others
// meanwhile, so this may cause debt.
func (e *Engine) Settle(now int64, maker, id uint64, actual int64) error {
	h := e.holds[holdID{maker, id}]
	if h == nil || !h.record.Open {
		return ErrNoHold
	}
	r := h.record
	r.Open, r.N = false, actual
	if !e.put(now, h, r) {
		return ErrTooManyHolds
	}
	e.reconcileHold(now, h)
	e.processOutput(now)
	return nil
}

// reconcileHold adjusts the table so that it counts h.due(now) events for h.
func (e *Engine) reconcileHold(now int64, h *holdState) {
	r := &h.record
	delta := h.due(now) - h.charged
	h.charged += delta
	l := e.limitOf(r.Limit)
	if delta == 0 || l == nil {
		return
	}
	e.table.Charge(l, r.Hash, now, table.Row{N: delta, Start: r.Start, Per: r.Per}, e.maxDebt(now, l.Def(), r.Start, r.Per))
	e.recordExcess(now, l)
	if r.Writer != e.cfg.Ledger.Incarnation {
		e.recordUsage(now, &gossip.Charge{Origin: r.Writer, Entry: gossip.Entry{Limit: r.Limit, Hash: r.Hash, N: delta}})
	}
}

// trackHold stores a hold and schedules its expiry.
func (e *Engine) trackHold(h *holdState) {
	e.holds[holdID{h.record.Maker, h.record.ID}] = h
	if !h.shared {
		e.localHolds++
	}
	e.expiries.Push(h.record.Until, holdID{h.record.Maker, h.record.ID})
}

// expire refunds expired holds and deletes those past their retention.
func (e *Engine) expire(now int64) {
	for e.expiries.Len() > 0 && e.expiries.Next() <= now {
		name := e.expiries.Pop()
		h := e.holds[name]
		if h == nil {
			continue
		}
		e.reconcileHold(now, h)
		if forget := h.record.Until + e.holdRetention; forget > now {
			e.expiries.Push(forget, name)
		} else {
			delete(e.holds, name)
			if !h.shared {
				e.localHolds--
			}
		}
	}
}

// Ban denies all takes of a key until the given time, on every node if the limit is shared. A
// time that has passed lifts the ban. label is the key's readable form.
func (e *Engine) Ban(now int64, l *table.Limit, hash uint64, label string, until int64) error {
	if err := e.table.Ban(l, hash, now, until); err != nil {
		return err
	}
	r := gossip.Record{Kind: gossip.RecordBan, Limit: l.ID(), Hash: hash, Open: until > now, Until: until, Label: label}
	if !l.Def().Shared {
		e.storeLocalBan(now, r)
		return nil
	}
	if old, known := e.ledger.Record(r.Key()); !r.Open {
		if !known || !old.Open {
			return nil
		}
		r.Until, r.Label = old.Until, old.Label
	}
	if !e.ledger.Put(now, r) {
		_ = e.table.Ban(l, hash, now, now)
		return ErrTooManyHolds
	}
	e.processOutput(now)
	return nil
}

// storeLocalBan stores a ban on an unshared limit for [Engine.Bans]. Expired bans are removed
// whenever the map has doubled.
func (e *Engine) storeLocalBan(now int64, r gossip.Record) {
	if len(e.localBans) >= 2*max(e.activeBans, 16) {
		maps.DeleteFunc(e.localBans, func(_ gossip.RecordKey, r gossip.Record) bool { return r.Until <= now })
		e.activeBans = len(e.localBans)
	}
	if delete(e.localBans, r.Key()); r.Open {
		e.localBans[r.Key()] = r
	}
}

// Bans returns the active bans in no particular order.
func (e *Engine) Bans(now int64) (bans []gossip.Record) {
	for _, r := range e.ledger.Records(gossip.RecordBan) {
		if r.Open && r.Until > now {
			bans = append(bans, r)
		}
	}
	for key, r := range e.localBans {
		if r.Until <= now {
			delete(e.localBans, key)
			continue
		}
		bans = append(bans, r)
	}
	return bans
}

// Holds returns the open holds in no particular order.
func (e *Engine) Holds(now int64) (open []gossip.Record) {
	for _, h := range e.holds {
		if h.record.Open && h.record.Until > now {
			open = append(open, h.record)
		}
	}
	return open
}

// applyRecord applies a hold or ban from a peer.
func (e *Engine) applyRecord(now int64, r gossip.Record) {
	l := e.limitOf(r.Limit)
	if l == nil || l.Defined() && !l.Def().Shared {
		return
	}
	switch r.Kind {
	case gossip.RecordBan:
		until := r.Until
		if !r.Open {
			until = now
		}
		if err := e.table.Ban(l, r.Hash, now, until); err != nil {
			e.warnOnce(r.Writer, "cannot apply a ban from a peer", err)
		}
	case gossip.RecordHold:
		h := e.holds[holdID{r.Maker, r.ID}]
		if h == nil {
			h = &holdState{shared: true, record: r}
			e.trackHold(h)
		}
		h.record = r
		e.reconcileHold(now, h)
	}
}
