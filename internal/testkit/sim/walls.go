package sim

import "github.com/stint-go/stint/internal/engine/table"

// wall is what the node's wall clock shows, less its monotonic clock.
func (n *Node) wall() int64 { return n.w.truth() + n.w.skews[n.place] - n.now() }

// truth is what a right wall clock shows.
func (w *World) truth() int64 { return w.opts.Epoch + w.now }

// SetWall has a place's wall clock jump by so much.
func (w *World) SetWall(place int, by int64) {
	w.tracef("n%d's wall clock is set by %d ms", place, by/Millisecond)
	w.skews[place] += by
}

// cluster is the cluster time as a node knows it.
func (n *Node) cluster() int64 { return n.table.Wall(n.now()) }

// jumped is how far a change of a node's cluster time is more than a slew of it, in
// nanoseconds of either sign: as when it meets its first peer.
func (n *Node) jumped(offset int64) int64 {
	by, past := offset-n.offset, n.now()-n.offsetAt
	n.furthest = max(n.furthest, n.now()+n.offset, n.now()+offset)
	n.offset, n.offsetAt = offset, n.now()
	if most := past/20 + Microsecond; by <= most && by >= -most {
		return 0
	}
	return by
}

// Realign remembers the original of a redated delta for the audit.
func (t *audited) Realign(r table.Row, first, last int64) table.Row {
	aligned := t.Table.Realign(r, first, last)
	if aligned != r {
		t.sent = r
	}
	return aligned
}

// SetWall audits the table's SetWall.
func (t *audited) SetWall(offset int64) { t.moveWall(offset, func() { t.Table.SetWall(offset) }) }

// StepWall audits the table's StepWall.
func (t *audited) StepWall(now, offset int64) {
	t.moveWall(offset, func() { t.Table.StepWall(now, offset) })
}

// moveWall checks that a jump of cluster time, in either direction, gives no key more events. A
// forward jump of under a thousandth of a window may end it early.
func (t *audited) moveWall(offset int64, move func()) {
	n := t.n
	by := n.jumped(offset)
	if by == 0 || n.limits == nil {
		move()
		return
	}
	n.w.tracef("%v's cluster time jumps by %d ms", n, by/Millisecond)
	before := make([]int64, len(n.w.keys))
	for i, k := range n.w.keys {
		before[i] = n.peek(k).Remaining
	}
	was := n.cluster()
	move()
	for i, k := range n.w.keys {
		if n.limits[k.limit] == nil || !n.limit(k).windows() {
			continue
		}
		r, large := n.glance(k), by < -table.MinStep || by > table.MinStep && by >= n.limit(k).Per/1000
		if large && r.Remaining > before[i] {
			n.w.failf("%v has %d left of key %d after its clock jumped, and had %d: minted", n, r.Remaining, i, before[i])
		}
		if l := n.limit(k); max(by, -by) > table.MinStep || l.cut(was) != l.cut(n.cluster()) {
			n.tallies[i].blur(n, k)
		}
	}
}
