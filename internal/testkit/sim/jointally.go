package sim

import (
	"maps"
	"slices"

	"github.com/stint-go/stint/internal/engine/table"
)

// inheritsTally has the naive account of a key become what the donor had counted with
// the rest of the node's own on top. newest is the newest window of the donor's row.
func (n *Node) inheritsTally(k *key, g *given, rest map[int]int64, donor *Node, newest int64) {
	t, was, l := &n.tallies[k.index], n.tallies[k.index], n.limit(k)
	*t = g.tally.clone()
	t.exact = max(t.exact, was.exact)
	t.loose, t.early = t.loose || was.loose, t.early || was.early
	if g.limit != l || l.Opaque || l.Without > 0 || n.book.vague[k.index] {
		t.loose = true
		if l.windows() { // of which it may have, or come to have, another count; not of those after
			t.exact = max(t.exact, l.cut(n.cluster())+2*l.Per)
		}
	}
	switch {
	case l.windows():
		n.pullsBack(k, t, newest)
		n.windowsOnTop(k, t, rest, g)
	case l.log():
		n.logOnTop(k, t, rest, g, donor)
	}
}

// pullsBack takes out what a donor counts in windows so far ahead that they are counted in
// the current one here: its clock is another than that of the donor by which this node has
// set its own. If its row stands as far ahead, that is all there is in it. Of windows that are
// over there and not here, a donor has nothing to give.
func (n *Node) pullsBack(k *key, t *tally, newest int64) {
	l, w := n.limit(k), n.w
	current := l.cut(n.cluster())
	all := newest > current+l.Per
	for _, start := range slices.Sorted(maps.Keys(t.counts)) {
		if start >= l.counted(n.cluster()) && start < t.exact {
			w.foreign[w.spotOf(k.index, start, l.Per)] = true
		}
		if all || start > current+l.Per {
			delete(t.counts, start)
			w.foreign[w.spotOf(k.index, start, l.Per)] = true
			w.foreign[w.spotOf(k.index, current, l.Per)] = true
			t.exact = max(t.exact, current+2*l.Per)
		}
	}
}

func (n *Node) windowsOnTop(k *key, t *tally, rest map[int]int64, g *given) {
	l, w := n.limit(k), n.w
	for _, i := range slices.Sorted(maps.Keys(rest)) {
		if s := w.spots[i]; rest[i] != 0 {
			start, ok := n.lands(l, table.Row{N: rest[i], Start: s.start, Per: s.per})
			if ok {
				t.add(start, rest[i])
			}
		}
	}
	for _, h := range w.made { // that the node knew, and counts otherwise than the donor
		if s := n.book.holds[h.Key()]; h.key == k && s != nil {
			if d := s.counts - g.holds[h.Key()].counts; d != 0 {
				if start, ok := n.lands(l, table.Row{N: d, Start: s.Start, Per: s.Per}); ok {
					t.add(start, d)
				}
			}
		}
	}
}

// logOnTop has moments by the node's own clock. Those that may expire while the network
// has them are not compared.
func (n *Node) logOnTop(k *key, t *tally, rest map[int]int64, g *given, donor *Node) {
	t.loose = t.loose || g.limit.Per < 60*Second
	for i := range t.moments {
		t.moments[i].at = n.clock.read(donor.clock.when(t.moments[i].at))
	}
	for i, v := range rest {
		if n.w.spots[i].per != 0 || v < 0 {
			t.loose = true
		}
		t.moments.count(n.now(), v)
	}
	less := int64(0) // than the donor counts of some holds: that comes off last
	for _, h := range n.w.made {
		if s := n.book.holds[h.Key()]; s != nil && h.key == k {
			more := s.counts - g.holds[h.Key()].counts
			t.moments.count(n.now(), max(more, 0))
			less += min(more, 0)
		}
	}
	t.moments.count(n.now(), less)
}
