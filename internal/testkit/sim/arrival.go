package sim

import (
	"maps"
	"slices"

	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/engine/table"
)

// arrival is a CHUNK that a newcomer takes in.
type arrival struct {
	donor     *Node
	f         frame
	loaded    int
	conflicts int64            // see gossip.RepairStats; they grow with each merge by maximum
	before    [][]gossip.Known // by key: whose news its chunk had
	booked    map[int]bool     // keys whose account has become another
	exact     map[int]bool     // keys that are to be just what the donor has, with what is the newcomer's own
	stands    map[int]int64    // by key: the newest window of the donor's row
}

// manner is how what a donor has of a key meets what the newcomer has.
type manner uint8

const (
	exactly   manner = iota // it takes its place, with what is the newcomer's own on top
	byMaximum               // nobody knows what the greater of both counts
	ignored
)

// expects notes that a frame may bring chunks.
func (n *Node) expects(from *Node, f frame) {
	n.coming = nil
	if ledger := n.engine.Ledger(); f.kind == gives && ledger.Joining() {
		n.coming = &arrival{donor: from, f: f, loaded: ledger.Loaded(), conflicts: n.engine.RepairStats().Conflicts, booked: make(map[int]bool), exact: make(map[int]bool), stands: make(map[int]int64)}
		for _, k := range n.w.keys {
			n.coming.before = append(n.coming.before, n.vector(k))
		}
	}
}

// vector is whose news the chunk of a key has in it, without how long who was silent.
func (n *Node) vector(k *key) []gossip.Known {
	vector := n.engine.Ledger().Vector(n.now(), k.chunk)
	for i := range vector {
		vector[i].Silent = 0
	}
	return vector
}

// Merge is the table's; before it the key is booked.
func (t *audited) Merge(l *table.Limit, now int64, o table.Other) {
	if n := t.n; n.coming != nil {
		k := n.w.keyOf(l, o.Hash)
		n.coming.stands[k] = o.At
		how := byMaximum
		if o.Exact {
			how = exactly
		}
		n.takesOver(n.w.keys[k], how)
	} else if n.stepping {
		v := n.exchange.verdicts[n.w.keyOf(l, o.Hash)]
		v.merged, v.exact = true, o.Exact
	}
	t.Table.Merge(l, now, o)
}

// Keys is the table's. A newcomer asks for those of chunks of which it counts no more than a
// donor does, as no row may come of them.
func (t *audited) Keys(first, last uint64, emit func(*table.Limit, uint64)) {
	if n := t.n; n.coming != nil {
		for _, k := range n.w.keys {
			if from, _ := gossip.Range(k.chunk, k.chunk+1); from >= first && from <= last {
				n.coming.exact[k.index] = true
			}
		}
	}
	t.Table.Keys(first, last, emit)
}

// takesRest books keys that had no rows to be merged, before anything else is charged to
// them.
func (n *Node) takesRest() {
	if n.coming == nil || !n.coming.taken(n) {
		return
	}
	for _, k := range n.w.keys {
		if n.comes(k) {
			n.takesOver(k, n.manner(k))
		}
	}
}

// taken reports whether a newcomer has taken over what came.
func (c *arrival) taken(n *Node) bool {
	ledger := n.engine.Ledger()
	return !ledger.Joining() || ledger.Loaded() > c.loaded
}

// takenOver looks at what was taken over, once all of it is booked.
func (n *Node) takenOver() {
	c, w := n.coming, n.w
	if n.takesRest(); c == nil {
		return
	}
	n.coming = nil
	switch {
	case c.taken(n):
		w.observeGiver(n, c.donor)
		for _, k := range w.keys {
			if n.peek(k); k.bucket() && n.limits[k.limit] != nil {
				w.checkBalance(n, k)
			}
		}
	case c.f.own[0] == n.asked && c.f.own[4] == 1:
		w.reach(Behind)
	}
}

// comes reports whether a key is in the chunks that a newcomer takes in.
func (n *Node) comes(k *key) bool {
	c := uint64(k.chunk)
	return c >= n.coming.f.own[1] && c < n.coming.f.own[2]
}

// served is what the donor had when it gave what a newcomer takes in.
func (n *Node) served() *served {
	s := n.coming.donor.book.served[serving{n.id, n.coming.f.own[0]}]
	if s == nil {
		n.w.failf("%v takes over what %v never gave", n, n.coming.donor)
	}
	return s
}

// manner is how a key was met of which no row was merged: what the node counted of it stays,
// unless nothing of that is but what the donor knows. What it says now that it has shows
// whether it took anything over.
func (n *Node) manner(k *key) manner {
	there, before := n.served(), except(n.coming.before[k.index], n.id)
	switch after := except(n.vector(k), n.id); {
	case there == nil:
		return ignored
	case n.coming.exact[k.index]:
		return exactly
	case n.engine.RepairStats().Conflicts == n.coming.conflicts, slices.Equal(after, before) && !slices.Equal(after, except((*there)[k.index].vector, n.id)):
		return ignored
	case lowerThan(after, (*there)[k.index].vector): // a merge takes the higher numbers
		return ignored
	}
	return byMaximum
}

// lowerThan reports whether vector has a lower number than other for an origin that is in both.
func lowerThan(vector, other []gossip.Known) bool {
	return slices.ContainsFunc(vector, func(v gossip.Known) bool {
		return slices.ContainsFunc(other, func(o gossip.Known) bool { return o.Origin == v.Origin && v.Number < o.Number })
	})
}

// except is a vector without a node's own number.
func except(vector []gossip.Known, self uint64) []gossip.Known {
	return slices.DeleteFunc(slices.Clone(vector), func(o gossip.Known) bool { return o.Origin == self })
}

// takesOver books what a donor gave of a key, once.
func (n *Node) takesOver(k *key, how manner) {
	c := n.coming
	if c.booked[k.index] {
		return
	}
	c.booked[k.index] = true
	if s := n.served(); s != nil && how == ignored {
		n.followNumbers(k, (*s)[k.index].of)
		n.keptFile = n.filed
	} else if s != nil {
		n.inherits(k, (*s)[k.index], how)
	}
}

// inherits has the node's account of a key become the donor's, with what is its own and
// the donor had not heard of on top.
func (n *Node) inherits(k *key, g *given, how manner) {
	w, b := n.w, &n.book
	own := g.of[n.id]
	partly := b.active[k.index] && !own.whole(own.end()) // its log has given something up that the donor never heard
	if how == byMaximum {
		w.reach(ByMaximum)
		w.opts.Lossy = w.opts.Lossy || n.filed // of what a file alone has, and what it lacks, only one counts
		if w.opts.Ledger.MaxBytes == 0 && w.Stats.Lost == 0 && own.whole(own.end()) && covered(n.coming.before[k.index], g.vector, n.id) {
			w.failf("%v takes the greater of two counts of key %d, and %v has all that it has: %v, %v", n, k.index, n.coming.donor, n.coming.before[k.index], g.vector)
		}
	}
	for _, origin := range slices.Sorted(maps.Keys(b.accounts)) {
		if _, named := g.of[origin]; !named && how == exactly {
			n.replaces(k, origin, part{}, how)
		}
	}
	for _, origin := range slices.Sorted(maps.Keys(g.of)) {
		if origin != n.id {
			n.replaces(k, origin, g.of[origin], how)
		}
	}
	n.inheritsHolds(k, g, how)
	if b.vague[k.index] = g.vague || partly || how == byMaximum; b.vague[k.index] {
		w.reach(Vague)
	}
	if b.off[k.index] = max(b.off[k.index], g.off); how == exactly {
		b.off[k.index] = g.off
	}
	b.refilled[k.index], b.copiedAt[k.index] = g.refilled, w.now
	rest := n.ownRest(k, own.amounts)
	if b.fullAt[k.index] = max(b.fullAt[k.index], g.fullAt); len(rest) == 0 {
		b.fullAt[k.index] = g.fullAt
	}
	n.inheritsTally(k, g, rest, n.coming.donor, n.coming.stands[k.index])
}

// covered reports whether a vector has all that another names of others than a node itself.
func covered(vector, by []gossip.Known, self uint64) bool {
	for _, v := range except(vector, self) {
		i := slices.IndexFunc(by, func(o gossip.Known) bool { return o.Origin == v.Origin })
		if (v.Number > 0 || v.Doubtful) && (i < 0 || v.Doubtful || by[i].Doubtful || by[i].Number < v.Number) {
			return false
		}
	}
	return true
}

// replaces takes over what a donor has of one origin.
func (n *Node) replaces(k *key, origin uint64, p part, how manner) {
	w, b, a := n.w, &n.book, n.account(origin)
	c := &a.keys[k.index]
	at := p.end()
	if how == byMaximum {
		at = max(c.end(), at)
	}
	for i, v := range w.amountsOf(k, a.applied) {
		a.applied.add(i, -v)
		b.known.add(i, -v)
		b.applied[k.index] -= v
	}
	for i, v := range p.amounts {
		a.applied.add(i, v)
		b.known.add(i, v)
		b.applied[k.index] += v
	}
	if *c = (coverage{slices.Clone(p.spans)}); at > c.end() || at == 0 && p.heard() && !c.heard() {
		c.begin(at)
	}
}
