package sim

import (
	"slices"

	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/engine/table"
)

// holding is a hold as it stands in truth: by the newest word of anyone.
type holding struct {
	gossip.Record
	key   *key
	spot  int
	made  int64 // virtual
	ends  int64 // virtual, about
	over  bool
	total int64 // what it has been counted as

	settles *int // successful ones; shared with the record of its excess
}

// stake is a hold as one node has heard of it.
type stake struct {
	gossip.Record
	counts  int64 // events of it that the node has charged
	retired bool  // it came in a snapshot's rows, without a record
	expired bool  // before its latest version arrived
}

// countsAs reports whether the node counts a hold as due events, or as those that have refilled.
func (n *Node) countsAs(k *key, s *stake, due int64) bool {
	return s.counts >= due && s.counts <= max(due, n.refilled(k, s))
}

// due is what a hold that one has heard of counts as at the node now.
func (n *Node) due(r *gossip.Record) int64 {
	if r.Open && n.now() >= r.Until && !r.Cleared() {
		return 0
	}
	return r.N
}

// begin books a hold that a node has made.
func (w *World) begin(n *Node, k *key, r gossip.Record, until int64) *holding {
	h := &holding{Record: r, key: k, spot: w.spotOf(k.index, r.Start, r.Per), made: w.now, ends: until, total: r.N, settles: new(int)}
	w.holds[r.Key()] = h
	w.made = append(w.made, h)
	n.book.holds[r.Key()] = &stake{Record: r, counts: r.N}
	n.book.held[k.index] += r.N
	n.book.known.add(h.spot, r.N)
	w.total.add(h.spot, r.N)
	k.total += r.N
	w.At(until, func() { h.over = true; w.weigh(h) })
	return h
}

// bookExcess books the cost above the estimate, if any, of a hold that n has just settled as r.
func (w *World) bookExcess(n *Node, h *holding, r gossip.Record, actual int64) {
	if r.N >= actual {
		if !r.Cleared() && r.N > max(actual, n.refilled(h.key, &stake{Record: r, counts: r.N})) {
			w.failf("%v settled %d as %d", n, actual, r.N)
		}
		return
	}
	extra, _ := n.engine.Ledger().Record(r.ExcessKey())
	if mark := n.table.Mark(n.limits[h.key.limit], n.now()); r.N+extra.N != actual || extra.Start != mark.Start {
		w.failf("%v settled %d at %d as %d and %+v", n, actual, mark.Start, r.N, extra)
	}
	at := w.spotOf(h.key.index, extra.Start, extra.Per)
	x := w.holds[extra.Key()]
	if x == nil {
		x = &holding{key: h.key, spot: at, made: w.now, ends: h.ends, settles: h.settles}
		w.holds[extra.Key()], w.made = x, append(w.made, x)
	}
	w.newer(x, extra)
}

// bookCleared books the holds on k that n has just cleared by a reset.
func (n *Node) bookCleared(k *key) {
	for _, h := range n.w.made {
		s := n.book.holds[h.Key()]
		r, ok := n.engine.Ledger().Record(h.Key())
		if h.key != k || s == nil || !ok || !r.Open {
			continue
		}
		if r.Cleared() {
			s.Record = r
			n.w.newer(h, r)
		} else if r.Until > n.now() && s.counts == r.N {
			n.w.failf("%v reset key %d and did not clear its hold of %d", n, k.index, r.N)
		}
	}
}

// newer takes in what somebody says of a hold, if it is the last word.
func (w *World) newer(h *holding, r gossip.Record) {
	if r.NewerThan(&h.Record) {
		h.Record = r
		w.weigh(h)
	}
}

// weigh has the judge of the whole cluster count a hold as what it is due.
func (w *World) weigh(h *holding) {
	due := h.N
	if h.Open && h.over && !h.Cleared() {
		due = 0
	}
	delta := due - h.total
	h.total = due
	w.total.add(h.spot, delta)
	h.key.total += delta
	switch k := h.key; {
	case delta < 0:
		w.unspend(k, -delta, h.Start)
	case delta > 0:
		k.central.charge(h.made, delta, k.interval())
		if k.windows() {
			k.window(h.Start).count += delta
		} else if k.log() {
			k.moments.count(h.made, delta)
		}
	}
}

// heeds finds among what was just charged what records came to that are news to the
// node. by is the kind of frame that brought them.
func (n *Node) heeds(by uint64) {
	if by != batch && by != start && by != gives {
		return
	}
	w, b := n.w, &n.book
	for _, h := range w.made {
		r, ok := n.engine.Ledger().Record(h.Key())
		if !ok {
			continue
		}
		s := b.holds[h.Key()]
		switch {
		case s == nil:
			s = &stake{}
			b.holds[h.Key()] = s
		case s.Version == r.Version && s.Writer == r.Writer && s.Cleared() == r.Cleared():
			continue
		case s.Open && s.counts == 0:
			w.reach(LateSettles)
		}
		n.observeRecord(by, &r)
		s.expired = s.Open && s.Until <= n.now()
		s.Record = r
		n.attribute(h.key, s, n.due(&r))
	}
	for _, x := range w.banned {
		r, ok := n.engine.Ledger().Record(x.Key())
		old, known := b.bans[x.Key()]
		if !ok || known && old.Version == r.Version && old.Writer == r.Writer {
			continue
		}
		if known && old.Open && r.Open {
			w.reach(BansReplaced)
		}
		n.observeRecord(by, &r)
		b.bans[r.Key()] = r
	}
}

// refilled returns the most events of a hold that a bucket can have refilled. They need not be
// refunded.
func (n *Node) refilled(k *key, s *stake) int64 {
	switch {
	case k.changed:
		return s.counts
	case s.Per != 0 || !k.bucket():
		return 0
	}
	return int64(k.rate(n.w.now - n.w.holds[s.Key()].made + n.book.off[k.index] + near))
}

// attribute takes out of what was charged what a hold has come to.
func (n *Node) attribute(k *key, s *stake, due int64) {
	if most := min(n.refilled(k, s), s.counts); most > due {
		kept, known := n.engine.Charged(s.Maker, s.ID)
		if !known && n.redated(k, s, due-s.counts) < 0 { // its refund is what no other hold accounts for
			kept = s.counts
			for _, c := range n.book.charged {
				if n.w.spots[c.spot].key == k.index {
					kept += c.n
				}
			}
		}
		if expired := (s.Open || s.expired) && due == 0; expired && known && kept == 0 && k.changed && n.redated(k, s, -s.counts) < 0 && n.hasFixedWindow(s.Limit) {
			s.counts = 0 // its events stay in a window that has ended, and a late settlement counts in full
		}
		due = min(max(kept, due), most)
	}
	if delta := due - s.counts; delta != 0 {
		n.book.held[k.index] += delta
		at := n.w.spotOf(k.index, s.Start, s.Per)
		if i := n.redated(k, s, delta); i < 0 {
			n.book.charged = append(n.book.charged, amount{at, -delta})
		} else {
			if to := n.book.charged[i].spot; to != at {
				n.w.foreign[at], n.w.foreign[to] = true, true
			}
			n.book.charged = slices.Delete(n.book.charged, i, i+1)
		}
		s.counts = due
	}
}

func (n *Node) hasFixedWindow(limit uint64) bool {
	def := n.table.Lookup(limit).Def()
	_, sliding := def.Window.Period()
	return def.Kind == table.Window && !sliding
}

// redated returns the index of the charge that changed a hold's count by delta, or -1. It applies
// after a change of the limit, when the engine moves holds to the windows of the new definition.
func (n *Node) redated(k *key, s *stake, delta int64) int {
	if i := slices.Index(n.book.charged, amount{n.w.spotOf(k.index, s.Start, s.Per), delta}); k.changed && i >= 0 {
		return i
	}
	for i, c := range slices.Backward(n.book.charged) { // most records are applied after deltas
		if k.changed && c.n == delta && n.w.spots[c.spot].key == k.index {
			return i
		}
	}
	return -1
}

// expires checks that what was just charged is the refunds of expired holds.
func (n *Node) expires() {
	if len(n.book.charged) > 0 {
		n.bookExpired()
		n.balanced("holds that are over")
	}
}

// bookExpired finds in what was just charged the holds that have expired.
func (n *Node) bookExpired() {
	if len(n.book.charged) == 0 {
		return
	}
	for _, forgotten := range []bool{false, true} {
		for _, h := range n.w.made {
			if s := n.book.holds[h.Key()]; s != nil && s.Open && !s.retired && !s.Cleared() && s.Until <= n.now() && forgotten == (n.engine.HeldBy(h.Maker, h.ID) == 0) {
				if charged, known := n.engine.Charged(h.Maker, h.ID); !known || charged != s.counts { // expiry waits for a sync
					n.attribute(h.key, s, 0)
				}
			}
		}
	}
}

// balanced checks that what was just charged is all accounted for.
func (n *Node) balanced(by string) {
	left := n.w.scratch()
	for _, c := range n.book.charged {
		left[c.spot] += c.n
	}
	for i, v := range left {
		if v != 0 {
			n.w.failf("%v charged %d events of %v by %s", n, v, n.w.spots[i], by)
		}
	}
	n.book.charged = n.book.charged[:0]
}

// banned is how long a node should refuse a key, by the newest word that it has heeded.
func (n *Node) banned(k *key) int64 {
	if !k.verbs {
		return 0
	}
	l := n.limits[k.limit]
	r, ok := n.book.bans[gossip.RecordKey{Kind: gossip.RecordBan, Limit: l.ID(), Hash: l.Hash(k.name)}]
	if !ok || !r.Open {
		return 0
	}
	return r.Until - n.now()
}
