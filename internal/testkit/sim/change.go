package sim

// Change redefines a limit at one node. Usage must be kept: exactly if the windows stay the same,
// and otherwise for as long as the new algorithm counts it.
func (w *World) Change(host, limit int, l Limit) {
	n := w.nodes[host]
	if n.gone || n.leaving || n.defs[limit] == l {
		return
	}
	old := n.defs[limit]
	w.tracef("%v has %s by %s from here on", n, l.Name, l.text())
	w.reach(Changes)
	keys := w.keys[w.first[limit] : w.first[limit]+l.Keys]
	left := make([]int64, len(keys))
	for i, k := range keys {
		k.changed = true
		left[i] = n.peek(k).Remaining
	}
	n.withEngine(func(int64) {
		n.defs[limit] = l
		n.define(limit)
		for i, k := range keys {
			n.tallies[k.index].convert(n, k, old, l)
			n.checkUsageKept(k, old, l, left[i])
		}
	})
}

// convert adapts a tally to a new definition.
func (t *tally) convert(n *Node, k *key, old, l Limit) {
	switch {
	case old.windows() && l.windows() && old.Per == l.Per:
		if old.Algorithm != l.Algorithm { // a fixed window may have dropped late deltas
			t.exactFrom = max(t.exactFrom, l.windowStart(n.clusterTime()))
		}
		return
	case l.windows():
		clear(t.counts)
		t.exactFrom = l.windowStart(n.clusterTime()) + l.Per
	}
	t.inexact = true
}

// checkUsageKept checks that a change of the limit has kept a key's usage. A bucket that replaces
// another algorithm starts a nanosecond later, so it may have one event less until then.
func (n *Node) checkUsageKept(k *key, old, l Limit, left int64) {
	after, want := n.peek(k).Remaining, max(l.capacity()-(old.capacity()-left), 0)
	least := want
	switch {
	case n.banned(k) > 0:
		return
	case old.log() && l.log() || old.windows() && l.windows() && old.Algorithm != l.Algorithm:
		return // events now count for a shorter or longer time
	case left == 0: // it may have been in debt
		least = 0
	case l.bucket() && !old.bucket():
		least--
	}
	if after < least || after > want {
		n.w.failf("%v has %d left of key %d after a change, want %d: %d of %d were", n, after, k.index, want, left, old.capacity())
	}
}

// rollOut changes a limit on some nodes, and later on all present and future nodes.
func (w *World) rollOut(limit int, duration int64) {
	l := w.randomChange(w.opts.Limits[limit])
	begin := w.between(0, duration/2)
	for host := range w.nodes {
		if w.chance(0.5) {
			w.After(begin+w.between(0, duration/8), func() { w.Change(host, limit, l) })
		}
	}
	w.After(begin+w.between(0, duration/3), func() { w.ChangeAll(limit, l) })
}

// ChangeAll redefines a limit on all nodes, including those that start later.
func (w *World) ChangeAll(limit int, l Limit) {
	w.defs[limit] = l
	for host := range w.nodes {
		w.Change(host, limit, l)
	}
}

// randomChange returns l with another rate, period or algorithm.
func (w *World) randomChange(l Limit) Limit {
	switch w.rand.IntN(6) {
	case 0:
		l.Events, l.Burst = 1+l.Events/2, 1+l.Burst/2
	case 1, 2:
		l.Events, l.Burst = 2*l.Events, 2*l.Burst
	case 3:
		l.Per = l.Per * w.between(2, 20) / 10
	default:
		l.Algorithm = Algorithm(w.rand.IntN(5))
		if l.Burst == 0 {
			l.Burst = l.Events
		}
	}
	return l
}
