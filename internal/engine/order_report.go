package engine

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/engine/ownership"
	"github.com/stint-go/stint/internal/engine/table"
	"github.com/stint-go/stint/internal/saturate"
)

// A count is a sum, so most updates commute. Three things depend on the order in which a node receives
// simultaneous ones: how much of a refund stops at zero, how much usage a lowered burst caps, and the
// definition under which a paused key keeps its usage. Nodes replicate these too. A node whose updates
// crossed no change of the limit decides them, as in repair, and then the key's owner. Among equals, each discards the most
// that any has, and the writer of the override decides the definition.

const (
	lastOrderReport = 4   // rounds after a change; updates in flight can make a peer ignore a report
	orderRounds     = 10  // without a report from any node, after which a key is forgotten
	maxOrderRetries = 256 // after which a busy key is left to repair

	minOrderGap = 5_000_000 // ns between messages
)

// The parts of a report's rank, which are part of the protocol.
const (
	rankWriter  = 1 // the node wrote the key's override
	rankOwner   = 2 // the node owns the key
	rankInOrder = 4 // none of the key's updates has crossed a change of the limit there
)

// discards are the totals that a key's count has left out; see gossip.OrderReport. A copy of the count
// needs them too, or it would merge them a second time.
type discards struct{ refunds, usage int64 }

// keyOrder is the state of a key whose latest updates may have crossed.
type keyOrder struct {
	discards
	usedAtReport int64 // the count at the last report from a peer
	retries      int   // since this node's last discard
	changedAt    int64
	reportAt     int64 // math.MaxInt64 if no report is due
	forgetAt     int64
}

func (e *Engine) orderRound() int64 { return max(e.reportRound(), e.cfg.Sync) }

// trackOrder returns the state of a key, or nil if it cannot be tracked.
func (e *Engine) trackOrder(now int64, k table.Key) *keyOrder {
	o := e.orders[k]
	if o == nil {
		if len(e.orders) >= gossip.MaxOrderReports || !e.cfg.Ledger.Repairs { // only then are late updates known
			return nil
		}
		o = &keyOrder{reportAt: math.MaxInt64}
		e.orders[k] = o
	}
	o.forgetAt = now + orderRounds*e.orderRound()
	e.ordersDue = min(e.ordersDue, o.forgetAt)
	return o
}

// announceOrder is trackOrder, and schedules the key's reports.
func (e *Engine) announceOrder(now int64, k table.Key) *keyOrder {
	o := e.trackOrder(now, k)
	if o != nil {
		o.changedAt, o.reportAt, e.ordersDue = now, now, now
	}
	return o
}

// announceChange schedules a key's reports if a change of its definition may have left nodes apart.
func (e *Engine) announceChange(now int64, l *table.Limit, hash uint64) {
	if e.nodes == 1 || !l.Def().Shared || e.Joining() {
		return
	}
	used, def := e.table.KeptUsage(l, hash, now), l.UsageDef(hash, now)
	if used > 0 && e.pausedByOverride(now, l, hash) || def.Kind == table.Bucket && used > def.Bucket.Burst() {
		e.announceOrder(now, table.Key{Limit: l, Hash: hash})
	}
}

func (e *Engine) pausedByOverride(now int64, l *table.Limit, hash uint64) bool {
	def, _ := e.table.Override(l, hash, now)
	return def != nil && !countsEvents(def)
}

func (e *Engine) collectDiscards(now int64) {
	for d, ok := e.table.NextDiscard(); ok; d, ok = e.table.NextDiscard() {
		if o := e.announceOrder(now, d.Key); o != nil {
			o.refunds, o.usage = saturate.Add(o.refunds, d.Refund), saturate.Add(o.usage, d.Usage)
			o.retries = 0
		}
	}
}

// addDiscards adds the totals of the keys in [first, last] to the basis of their snapshot.
func (e *Engine) addDiscards(now int64, b *Basis, first, last uint64) {
	e.collectDiscards(now)
	for k, o := range e.orders {
		if first <= k.Hash && k.Hash <= last && o.discards != (discards{}) {
			b.discards[keyID{k.Limit.ID(), k.Hash}] = o.discards
		}
	}
}

// inheritDiscards gives a key the totals of the donor whose count it now has.
func (e *Engine) inheritDiscards(now int64, b *Basis, k table.Key) {
	e.collectDiscards(now)
	theirs, listed := b.discards[keyID{k.Limit.ID(), k.Hash}]
	o := e.orders[k]
	if o == nil && listed {
		o = e.trackOrder(now, k)
	}
	if o != nil {
		o.discards = theirs
	}
}

// forgetOrders ends the reports of the keys in [first, last].
func (e *Engine) forgetOrders(now int64, first, last uint64) {
	e.collectDiscards(now)
	maps.DeleteFunc(e.orders, func(k table.Key, _ *keyOrder) bool { return first <= k.Hash && k.Hash <= last })
}

// reportOrders sends the reports that are due, and returns the next deadline.
func (e *Engine) reportOrders(now int64) (next int64) {
	e.collectDiscards(now)
	if due := max(e.ordersDue, e.ordersSentAt+minOrderGap); now < due {
		return due
	}
	var own []gossip.OrderReport
	round := e.orderRound()
	e.ordersDue = math.MaxInt64
	for k, o := range e.orders {
		if now >= o.forgetAt {
			delete(e.orders, k)
			continue
		}
		if now >= o.reportAt {
			age := now - o.changedAt
			o.reportAt, o.forgetAt = now+max(age, round), now+orderRounds*round // peers forget it at the same time
			if age >= lastOrderReport*round {
				o.reportAt = math.MaxInt64
			}
			if _, late := e.ledger.Doubted(k.Hash); !late { // otherwise the updates were not simultaneous, and repair decides
				own = append(own, e.orderReport(now, k, o))
			}
		}
		e.ordersDue = min(e.ordersDue, o.reportAt, o.forgetAt)
	}
	if len(own) > 0 {
		slices.SortFunc(own, func(a, b gossip.OrderReport) int {
			return cmp.Or(cmp.Compare(a.Hash, b.Hash), cmp.Compare(a.Limit, b.Limit))
		})
		e.ledger.ReportOrder(now, own)
		e.ordersSentAt = now
	}
	return e.ordersDue
}

func (e *Engine) orderReport(now int64, k table.Key, o *keyOrder) gossip.OrderReport {
	l, hash := k.Limit, k.Hash
	r := gossip.OrderReport{
		Limit: l.ID(), Hash: hash, Refunds: o.refunds, Usage: o.usage, Used: max(e.table.KeptUsage(l, hash, now), 0),
		Definition: encodeDef(l.UsageDef(hash, now)), Paused: e.pausedByOverride(now, l, hash),
	}
	for _, y := range [...]Layer{Regular, Temporary} {
		if known := e.OverrideIn(y, l, hash); known != nil {
			r.Overrides += known.Version + known.Writer
		}
	}
	if crossed, _ := e.ledger.Doubted(hash); !crossed {
		r.Rank += rankInOrder
	}
	if l.Lends() {
		if route, _ := e.gate.View().Route(hash); route == ownership.Local {
			r.Rank += rankOwner
		}
		return r
	}
	if pause, _ := e.OverrideAt(now, l, hash); pause != nil && pause.Writer == e.cfg.Ledger.Incarnation {
		r.Rank += rankWriter
	}
	return r
}

// applyOrderReport merges a peer's report.
func (e *Engine) applyOrderReport(now int64, theirs *gossip.OrderReport) {
	k := table.Key{Limit: e.table.Lookup(theirs.Limit), Hash: theirs.Hash}
	def, ok := e.decodeDef(theirs.Definition)
	if !ok || k.Limit == nil || !k.Limit.Def().Shared || e.Joining() {
		return
	}
	o := e.trackOrder(now, k)
	if o == nil {
		return
	}
	ours := e.currentOrder(now, k, o)
	sameDef := sameRate(def, k.Limit.UsageDef(k.Hash, now))
	otherPause := !sameDef && ours.Paused && theirs.Paused
	otherTotals := ours.Refunds != theirs.Refunds || ours.Usage != theirs.Usage
	overruled, overrules := ours.Rank/rankOwner < theirs.Rank/rankOwner, ours.Rank/rankOwner > theirs.Rank/rankOwner
	switch {
	case ours.Overrides != theirs.Overrides: // a conversion is still to come
	case otherPause && ours.Rank > theirs.Rank, otherTotals && overrules:
		e.announceOrder(now, k)
	case otherPause && ours.Rank < theirs.Rank && sameUpdates(&ours, theirs, undiscarded(&ours)):
		at, _ := k.Limit.ChangedFor(k.Hash, now)
		k.Limit.SetLastChange(k.Hash, now, table.Change{Def: *def, At: at}, true)
		e.ledger.Adjusted(k.Hash)
		e.announceOrder(now, k)
		e.adoptDiscards(now, k, o, theirs, theirs.Refunds, theirs.Usage)
	case sameDef && overruled:
		e.adoptDiscards(now, k, o, theirs, theirs.Refunds, theirs.Usage)
	case sameDef && !k.Limit.Lends():
		e.adoptDiscards(now, k, o, theirs, max(theirs.Refunds, ours.Refunds), max(theirs.Usage, ours.Usage))
	}
	if otherTotals && ours.Used != o.usedAtReport && o.retries < maxOrderRetries { // updates may be in flight
		o.retries++
		e.announceOrder(now, k)
	}
	o.usedAtReport = ours.Used
}

// currentOrder is orderReport, but includes what a pending conversion of the key discards.
func (e *Engine) currentOrder(now int64, k table.Key, o *keyOrder) gossip.OrderReport {
	e.table.KeptUsage(k.Limit, k.Hash, now)
	e.collectDiscards(now)
	return e.orderReport(now, k, o)
}

// adoptDiscards gives a key the totals refunds and usage, and changes its count to match.
func (e *Engine) adoptDiscards(now int64, k table.Key, o *keyOrder, theirs *gossip.OrderReport, refunds, usage int64) {
	ours, def := e.currentOrder(now, k, o), k.Limit.UsageDef(k.Hash, now)
	n := saturate.Sub(refunds-ours.Refunds, usage-ours.Usage)
	if def.Kind != table.Bucket && def.Kind != table.Log || !sameUpdates(&ours, theirs, float64(n)) {
		return
	}
	o.refunds, o.usage = refunds, usage
	e.table.Charge(k.Limit, k.Hash, now, table.Row{N: n, Start: now}, def.Bucket.MaxDebt())
	e.ledger.Adjusted(k.Hash)
	e.announceOrder(now, k)
}

// undiscarded returns the count that r's origin would have if it had discarded nothing.
func undiscarded(r *gossip.OrderReport) float64 {
	return float64(r.Used) + float64(r.Usage) - float64(r.Refunds)
}

// sameUpdates reports whether two nodes have applied the same updates of a key, apart from an amount
// that is small beside scale. A busy key always has some in flight.
func sameUpdates(a, b *gossip.OrderReport, scale float64) bool {
	return 4*math.Abs(undiscarded(a)-undiscarded(b)) < math.Abs(scale)
}
