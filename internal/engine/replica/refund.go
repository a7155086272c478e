package replica

import (
	"slices"

	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/engine/table"
	"github.com/stint-go/stint/internal/saturate"
)

// Replication never undoes a refund, of which a reset is one kind. A count alone cannot ensure that: a
// bucket or log stops at zero, and the maximum of two counts favors the one without the refund. A node
// therefore remembers each key's latest refunds, and applies them to usage that has not had them yet.

const (
	refundsPerKey  = 8
	keyRefundBytes = 128 // of a key with one refund
)

// refund is a negative delta, and the log record that it came in.
type refund struct {
	origin, seq uint64
	n           int64 // at least 1
}

// keyRefunds is what a node remembers for a key, or for one of its windows.
type keyRefunds struct {
	latest []refund // oldest first. Invariant: the table includes them, apart from excess.

	// excess is the part of them that found no usage in a bucket or log. It cancels remote usage that is
	// dated up to excessAt. A window needs none, because its count can be negative.
	excess, excessAt int64
}

// recentRefunds remembers the keys that were refunded last.
type recentRefunds struct {
	generations[keyRefunds]
	excessAt int64 // the latest of any key, so that most deltas need no lookup
}

// add remembers r. Beyond refundsPerKey, a key's two oldest refunds become one.
func (h *recentRefunds) add(key countID, r refund) {
	k := h.get(key)
	if len(k.latest) >= refundsPerKey {
		k.latest[1].n = saturate.Add(k.latest[1].n, k.latest[0].n)
		k.latest = slices.Delete(k.latest, 0, 1)
	}
	k.latest = append(k.latest, r)
	h.set(key, k)
}

func (k keyRefunds) size() int { return keyRefundBytes + 24*len(k.latest) }

// appendLog appends this node's deltas to its log.
func (e *Engine) appendLog(now, since int64, entries []gossip.Entry) {
	e.ledger.Append(now, since, entries)
	e.rememberOwnRefunds(entries)
}

func (e *Engine) rememberOwnRefunds(entries []gossip.Entry) {
	for i := range entries {
		if d := &entries[i]; d.N < 0 {
			e.refunds.add(countOf(d), refund{e.cfg.Ledger.Incarnation, e.ledger.Head(), saturate.Sub(0, d.N)})
		}
	}
}

// applyRefund is applyDelta for a delta that is a refund or begins with one. If that exceeds the key's
// usage, it has overtaken the usage or crossed another refund.
func (e *Engine) applyRefund(now int64, l *table.Limit, c *gossip.Charge) {
	key := countOf(&c.Entry)
	if c.N < 0 {
		seq, _ := e.ledger.NumberOf(c.Origin, gossip.ChunkOf(c.Hash))
		e.refunds.add(key, refund{c.Origin, seq, saturate.Sub(0, c.N)})
	}
	want := saturate.Add(e.table.KeptUsage(l, c.Hash, now), c.N)
	e.applyDelta(now, l, c)
	at := min(c.Start, now)
	if excess := e.refundExcess(now, l, c.Hash, want, at); excess > 0 && c.Per == 0 {
		k := e.refunds.get(key)
		if k.excessAt < at-second { // that was another crossing
			k.excess = 0
		}
		k.excess, k.excessAt = saturate.Add(k.excess, excess), max(k.excessAt, at+e.cfg.Sync)
		e.refunds.set(key, k)
		e.refunds.excessAt = max(e.refunds.excessAt, k.excessAt)
		e.doubt(now, c.Origin, c.Hash, 0)
	}
}

// refundExcess returns by how much a key's usage has stayed above want after a refund that was made at
// the given time. It leaves out what may have refilled or expired since a second before then.
func (e *Engine) refundExcess(now int64, l *table.Limit, hash uint64, want, at int64) int64 {
	def, age := l.UsageDef(hash, now), saturate.Sub(now+second, at)
	excess := saturate.Sub(e.table.KeptUsage(l, hash, now), want)
	switch {
	case def.Kind == table.Bucket:
		return saturate.Sub(excess, def.Bucket.Refilled(age))
	case def.Kind == table.Log && age < def.Log.Per():
		return excess
	}
	return 0
}

// cancelByExcess removes from c what a refund that arrived before it has already given back.
func (e *Engine) cancelByExcess(c *gossip.Charge) {
	h := &e.refunds
	if c.Per != 0 || c.Start > h.excessAt {
		return
	}
	key := countOf(&c.Entry)
	if k := h.get(key); k.excess > 0 && c.Start <= k.excessAt {
		n := min(k.excess, c.N)
		c.N, k.excess = c.N-n, k.excess-n
		h.set(key, k)
		e.ledger.Adjusted(c.Hash)
	}
}

// addRefunds adds the refunds of the keys in [first, last] to the basis of their snapshot.
func (e *Engine) addRefunds(b *Basis, first, last uint64) {
	for key, k := range e.refunds.between(first, last) {
		if len(k.latest) > 0 {
			b.refunds[key] = slices.Clone(k.latest)
		}
	}
}

// inheritRefunds adopts the refunds of a snapshot that replaces the keys in [first, last]. Only this
// node's own usage is added to such a snapshot.
func (e *Engine) inheritRefunds(b *Basis, first, last uint64) {
	self := e.cfg.Ledger.Incarnation
	for key, k := range e.refunds.between(first, last) {
		own := slices.DeleteFunc(slices.Clone(k.latest), func(r refund) bool { return r.origin != self })
		e.refunds.set(key, keyRefunds{latest: own})
	}
	e.adoptRefunds(b)
}

// adoptRefunds remembers the refunds that other nodes, or earlier incarnations, have made in b.
func (e *Engine) adoptRefunds(b *Basis) {
	for _, key := range sortedCounts(b.refunds) {
		for _, r := range b.refunds[key] {
			if r.origin != e.cfg.Ledger.Incarnation {
				e.refunds.add(key, r)
			}
		}
	}
}

// exchangeRefunds prepares the merge of a donor's chunk by maximum, and adopts its refunds. Each copy may
// have takes and refunds that the other lacks. The higher amount of each counts, so the copy with
// less refunded gets the difference first.
func (e *Engine) exchangeRefunds(now int64, c *gossip.Chunk, b *Basis) (donorLacks, localLacks rows) {
	surplus := make(map[countID]int64) // of this node's refunds
	for key, k := range e.refunds.between(gossip.Range(c.From, c.To)) {
		for _, r := range k.latest {
			if _, donor := c.Includes(key.hash, r.origin, r.seq); !donor {
				surplus[key] = saturate.Add(surplus[key], r.n)
			}
		}
		if k.excess > 0 { // the donor's copy may include the usage
			e.refunds.set(key, keyRefunds{latest: k.latest})
		}
	}
	for _, key := range sortedCounts(b.refunds) {
		for _, r := range b.refunds[key] {
			if local, _ := c.Includes(key.hash, r.origin, r.seq); !local {
				surplus[key] = saturate.Sub(surplus[key], r.n)
				e.refunds.add(key, r)
			}
		}
	}
	donorLacks, localLacks = make(rows), make(rows)
	for key, n := range surplus {
		row := table.Row{N: min(n, saturate.Sub(0, n)), Start: key.start, Per: key.per}
		if key.per == 0 {
			row.Start = now
		}
		if n > 0 {
			donorLacks.add(key.limit, key.hash, row)
		} else if n < 0 {
			localLacks.add(key.limit, key.hash, row)
		}
	}
	return donorLacks, localLacks
}
