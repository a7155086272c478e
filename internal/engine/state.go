package engine

import (
	"slices"

	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/table"
)

// Part describes a range of chunks in a state file: how much of each log they include, and the
// holds and overrides on their keys.
type Part struct {
	From, To  int // chunks [From, To)
	Vector    []gossip.Known
	History   []byte             // see gossip.Ledger.History
	Overrides []*gossip.Override // includes ended ones
	Holds     []gossip.Held      // includes ended holds and those on unshared limits
}

// Save snapshots as many chunks as fit in one step, starting at from. It flushes their unsent
// usage in the same step, ahead of the next sync. emit must not retain s.
func (e *Engine) Save(now int64, from int, emit func(l *table.Limit, s *table.Saved)) Part {
	to := from + e.chunksPerStep(e.ledger.Alike(from))
	first, last := e.snapshot(now, from, to, emit)
	return Part{
		From: from, To: to, Vector: e.ledger.Vector(now, from), History: e.ledger.History(now, from, to),
		Holds: e.holdsIn(first, last, true), Overrides: slices.Collect(e.Overrides(first, last)),
	}
}

// SavedBans returns the bans to persist, in no particular order. It includes lifted bans,
// because peers may not have received that update, and ends with the ranges of retired holds.
func (e *Engine) SavedBans() []gossip.Record {
	bans := e.ledger.Records(gossip.RecordBan)
	for _, r := range e.localBans {
		bans = append(bans, r)
	}
	return append(bans, e.ledger.RetiredRanges()...)
}

// Life returns the [gossip.Record.Life] of the newest known version of r.
func (e *Engine) Life(r *gossip.Record) int64 {
	if known, ok := e.ledger.Record(r.Key()); ok {
		return known.Life()
	}
	return r.Life()
}

// Definition returns the definition of a shared limit.
func (e *Engine) Definition(id uint64) (d gossip.Definition, ok bool) {
	d, ok = e.definitions[id]
	return d, ok
}

// Remember restores a shared limit's definition so that it can be sent to joining nodes. The
// table must already have the limit.
func (e *Engine) Remember(d gossip.Definition) { e.definitions[d.ID] = d }

// Know declares how much of each log the restored chunks include. Call it before the first
// [Engine.Up]. See [gossip.Ledger.Know].
func (e *Engine) Know(now, written int64, p Part) {
	if written-e.table.Wall(now) > table.MinStep {
		// The clock went back. Restore rows at the file's time; the next sync carries them over.
		e.table.StepWall(now, written-now)
	}
	e.ledger.Know(now, written, p.From, p.To, p.Vector)
	e.ledger.RestoreHistory(now, min(written-e.table.Wall(0), now), p.From, p.To, p.History)
}

// Recall restores a hold or ban from a state file. charged is how many of a hold's events the
// restored row includes. A hold that has since expired is refunded at the next sync.
func (e *Engine) Recall(now int64, r gossip.Record, charged, life int64) error {
	if r.Kind == gossip.RecordRetired {
		e.ledger.Restore(now, r)
		return nil
	}
	l := e.limitOf(r.Limit)
	if l == nil {
		return nil
	}
	shared := l.Def().Shared || l.Def().Kind == table.Unknown
	if r.Kind == gossip.RecordBan {
		switch open := r.Open && r.Until > now; {
		case shared && !e.ledger.Recall(now, r, life), !open:
			return nil
		case !shared:
			e.storeLocalBan(now, r)
		}
		return e.table.Ban(l, r.Hash, now, r.Until)
	}
	if !shared && !r.Open {
		return nil
	}
	h := &holdState{record: r, charged: charged, shared: shared}
	if shared && !e.ledger.Recall(now, r, life) {
		e.reconcileHold(now, h) // too old to be replicated
		return nil
	}
	e.trackHold(h)
	return nil
}
