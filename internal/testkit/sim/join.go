package sim

import (
	"maps"
	"slices"

	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/engine/table"
)

// serving names what a donor gave a newcomer.
type serving struct{ to, ask uint64 }

// served is what a donor had, by key, when it cut some chunks.
type served map[int]*given

// given is what a donor had of a key: of whom, which drains and how much of each spot.
type given struct {
	of       map[uint64]part
	tally    tally
	holds    map[gossip.RecordKey]stake
	fullAt   int64
	refilled float64
	limit    Limit
	vague    bool
	off      int64
	vector   []gossip.Known // of its chunk
}

type part struct {
	coverage
	amounts map[int]int64 // by spot
}

// Cut is the table's; what is unsent in the range is drained, and what is cut remembered.
func (t *audited) Cut(now int64, first, last uint64, told func(*table.Limit, uint64, table.Row), emit func(*table.Limit, *table.Saved)) {
	n, b := t.n, &t.n.book
	if n.cut = !n.stepping; n.stepping { // for repair or a state file
		n.expires()
		n.seal()
		defer n.offersCopy(first, last)
	}
	t.Table.Cut(now, first, last, func(l *table.Limit, hash uint64, r table.Row) {
		b.drained = append(b.drained, amount{t.n.w.spotOf(t.n.w.keyOf(l, hash), r.Start, r.Per), r.N})
		told(l, hash, r)
	}, emit)
}

// hasServed notes what a donor has, if it has just cut chunks for the newcomer that asked.
func (n *Node) hasServed(to *Node, f frame) {
	if !n.cut {
		return
	}
	for _, m := range n.w.nodes {
		if m != n && m != to && !m.gone && !n.knows[m.id] && !m.holdsFor(to) {
			n.w.waive() // the donor does not know that it lives
		}
	}
	s := n.givenIn(0, gossip.Chunks)
	n.book.served[serving{to.id, f.own[0]}] = &s
	n.cut = false
}

// givenIn returns what the node has of the keys in the chunks [from, to).
func (n *Node) givenIn(from, to int) served {
	s := make(served)
	for _, k := range n.w.keys {
		if k.chunk >= from && k.chunk < to {
			s[k.index] = n.given(k)
		}
	}
	return s
}

func (n *Node) given(k *key) *given {
	g := &given{of: make(map[uint64]part), tally: n.tallies[k.index].clone(), holds: make(map[gossip.RecordKey]stake), fullAt: n.book.fullAt[k.index], limit: n.limit(k), vague: n.book.vague[k.index], off: n.book.off[k.index], vector: n.vector(k)}
	g.refilled = n.book.refilled[k.index]
	if l := g.limit; l.windows() { // what is over here is given to nobody
		g.tally.exact = max(g.tally.exact, l.counted(n.cluster()))
	}
	for origin, a := range n.book.accounts {
		g.of[origin] = part{coverage{slices.Clone(a.keys[k.index].spans)}, n.w.amountsOf(k, a.applied)}
	}
	own := sums{}
	for _, d := range n.book.drains {
		for _, x := range d {
			own.add(x.spot, x.n)
		}
	}
	head := len(n.book.drains)
	for d := range slices.Chunk(n.book.drained, n.w.entriesOf()) { // the snapshot is about to log them
		head++
		for _, x := range d {
			own.add(x.spot, x.n)
		}
	}
	g.of[n.id] = part{coverage{[]stretch{{0, uint64(head)}}}, n.w.amountsOf(k, own)}
	for id, s := range n.book.holds {
		if n.w.holds[id].key == k {
			g.holds[id] = stake{Record: s.Record, counts: s.counts, retired: n.retired(id)}
		}
	}
	return g
}

func (w *World) amountsOf(k *key, all sums) map[int]int64 {
	amounts := make(map[int]int64)
	for i, v := range all {
		if v != 0 && w.spots[i].key == k.index {
			amounts[i] = v
		}
	}
	return amounts
}

func (t *tally) clone() tally {
	c := *t
	c.counts, c.moments = maps.Clone(t.counts), slices.Clone(t.moments)
	return c
}

// inheritsHolds takes over how a donor counts holds that the node had not heard of, or has
// a later word of where the donor's count takes the place of this node's.
func (n *Node) inheritsHolds(k *key, g *given, how manner) {
	b := &n.book
	for id, own := range b.holds {
		if _, ok := g.holds[id]; !ok && (own.retired || n.retired(id)) && how == exactly && n.w.holds[id].key == k {
			b.held[k.index] -= own.counts // it was only in the row that is being replaced
			b.known.add(n.w.spotOf(k.index, own.Start, own.Per), -own.counts)
			delete(b.holds, id)
		}
	}
	for id, s := range g.holds {
		own := b.holds[id]
		if own == nil {
			own = &stake{} // which heeds is to hear of
			b.holds[id] = own
		} else if !s.retired && !own.retired && (how != exactly || !n.countsLikeDonor(own, &s)) {
			continue
		}
		if own.retired = s.retired; s.retired {
			own.Record = s.Record
		}
		more := s.counts - own.counts
		own.counts = s.counts
		b.held[k.index] += more
		b.known.add(n.w.spotOf(k.index, s.Start, s.Per), more)
	}
}

// countsLikeDonor reports whether a hold that both nodes know counts as in the donor's row, once that
// has replaced the node's. Repair keeps the node's count if the hold has expired on only one of them.
func (n *Node) countsLikeDonor(own, donor *stake) bool {
	if n.coming != nil {
		return !own.NewerThan(&donor.Record)
	}
	charged, known := n.engine.Charged(donor.Maker, donor.ID)
	return known && charged == donor.counts
}

// ownRest is what a node has of its own of a key, by spot, that a donor had not heard of.
func (n *Node) ownRest(k *key, heard map[int]int64) map[int]int64 {
	rest := make(map[int]int64)
	for i, v := range heard {
		rest[i] -= v
	}
	for _, d := range n.book.drains {
		for _, x := range d {
			if n.w.spots[x.spot].key == k.index {
				rest[x.spot] += x.n
			}
		}
	}
	for i, v := range n.w.amountsOf(k, n.book.unsent) {
		rest[i] += v
	}
	maps.DeleteFunc(rest, func(_ int, v int64) bool { return v == 0 })
	return rest
}
