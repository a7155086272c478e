package sim

import "github.com/stint-go/stint/gossip"

// Charge records events at a node regardless of the limit.
func (w *World) Charge(place int, a Ask) {
	n, k := w.nodes[place], w.key(a.Limit, a.Key)
	if n.gone || n.leaving {
		return
	}
	k.verbs = true
	l := n.limits[a.Limit]
	hash, mark := l.Hash(k.name), n.table.Mark(l, n.now())
	w.tracef("%v charges %d of %s %s", n, a.N, k.Name, k.name)
	n.foundFull(k.index, n.peek(k))
	if n.table.Record(l, hash, n.now(), a.N) {
		w.consumed(n, k, a.N, w.bookDelta(n, k, a.N, mark))
		n.peek(k)
		return
	}
	n.book.charged = n.book.charged[:0]
	n.act(func(now int64) {
		n.engine.ChargeDebt(now, l, hash, a.N)
		var booked int64
		for _, r := range n.engine.Ledger().Records(gossip.RecordHold) {
			if w.holds[r.Key()] == nil {
				h := &holding{key: k, spot: w.spotOf(k.index, r.Start, r.Per), made: w.now, ends: w.now, settles: new(1)}
				w.holds[r.Key()], w.made = h, append(w.made, h)
				w.newer(h, r)
				booked += r.N
			}
		}
		if booked != a.N {
			w.failf("%v replicates a charge of %d as %d", n, a.N, booked)
		}
		n.heeds(batch)
		n.balanced("a charge")
	})
}
