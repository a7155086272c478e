package sim

import (
	"maps"
	"slices"
)

// reads books what a file has: by key, whose drains, what was held, and what a naive
// account had counted. was is when it was written, as far as the node can tell.
func (n *Node) reads(f *file, was int64) {
	n.filed = true
	n.w.reach(Files)
	off := n.clock.read(f.began) - was
	for _, k := range n.w.keys {
		if g := f.given[k.index]; g != nil {
			n.readsKey(f, k, g, max(off, -off))
		}
	}
}

func (n *Node) readsKey(f *file, k *key, g *given, off int64) {
	b, l := &n.book, n.limit(k)
	for _, origin := range slices.Sorted(maps.Keys(g.of)) {
		n.replaces(k, origin, g.of[origin], exactly)
	}
	b.vague[k.index], b.fullAt[k.index], b.off[k.index] = g.vague, g.fullAt, g.off+off
	b.refilled[k.index], b.copiedAt[k.index] = g.refilled, n.w.now
	for id, s := range g.holds {
		if s.retired {
			b.holds[id] = &s
			b.held[k.index] += s.counts
			b.known.add(n.w.spotOf(k.index, s.Start, s.Per), s.counts)
		}
	}
	n.tallies[k.index] = g.tally.clone()
	t := &n.tallies[k.index]
	t.loose = t.loose || l.Per < 60*Second || off > Second // a wrong clock misjudges the downtime
	for i := range t.moments {
		t.moments[i].at = n.clock.read(f.by.clock.when(t.moments[i].at))
	}
	if g.limit != l {
		t.convert(n, k, g.limit, l)
	}
}

// recalled books a hold or a ban that was in a file.
func (n *Node) recalled(r fileRecord) {
	b, id := &n.book, r.Key()
	known, ok := n.engine.Ledger().Record(id)
	h := n.w.holds[id]
	if h == nil {
		if ok && r.Slots() == 0 {
			b.bans[id] = known
		}
		return
	}
	s := &stake{Record: r.Record, counts: r.charged}
	b.held[h.key.index] += r.charged
	b.known.add(h.spot, r.charged)
	if ok {
		s.Record = known
	}
	b.holds[id] = s
}
