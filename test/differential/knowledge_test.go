package differential_test

import (
	"maps"
	"slices"
	"time"
)

// An update is an operation that changed a counter.
type update struct {
	step
	counter *counter
	origins []*node // one of them logged it; none for a limit change
	at      time.Time

	// Its amounts come from the script and the reference. They are upper bounds.
	adds, removes int64
	usage         int64 // of the counter, with what the update adds

	// Its parts of the counter's bound.
	allowed   bound
	atExpiry  bound // from when the hold or override expires
	converted int64 // usage that the cluster may have converted at another time than the reference
	late      bool  // some node could not receive it when it was made

	uncertain   bool // it may or may not be in effect in the cluster, so every later update crosses it
	missedReset bool // it was made without an earlier reset
}

// orphaned reports whether the log that held u may be gone.
func (u *update) orphaned() bool {
	return slices.ContainsFunc(u.origins, func(n *node) bool { return n.stopped })
}

// knowledge holds the updates that a node or state file is certain to have, and since when.
type knowledge map[*update]time.Time

func (k knowledge) has(u *update) bool { return !k[u].IsZero() }

func (k knowledge) add(u *update) {
	if !k.has(u) {
		k[u] = time.Now()
	}
}

func (k knowledge) hasAll(updates []*update) bool {
	return !slices.ContainsFunc(updates, func(u *update) bool { return !k.has(u) })
}

func (k knowledge) without(other knowledge) []*update {
	return slices.DeleteFunc(slices.Collect(maps.Keys(k)), other.has)
}

// expects reports whether n has each of the updates, or is about to receive it.
func (n *node) expects(updates []*update) bool {
	return !slices.ContainsFunc(updates, func(u *update) bool { return !n.knows.has(u) && !n.incoming.has(u) })
}

func allExpect(nodes []*node, updates []*update) bool {
	return !slices.ContainsFunc(nodes, func(n *node) bool { return !n.expects(updates) })
}

func allKnow(nodes []*node, updates []*update) bool {
	return !slices.ContainsFunc(nodes, func(n *node) bool { return !n.knows.hasAll(updates) })
}

// record notes an update that one of its origins has made.
func (r *run) record(u *update) {
	c, origins := u.counter, u.origins
	r.updates, c.updates = append(r.updates, u), append(c.updates, u)
	for _, n := range r.running() {
		switch {
		case len(origins) == 1 && origins[0] == n:
			n.knows.add(u)
		case r.linkedToAll(n, origins):
			n.incoming.add(u)
		default:
			u.mayArriveLate()
		}
	}
}

// deliver waits until nodes have acknowledged their incoming updates.
func (r *run) deliver(nodes ...*node) {
	for _, n := range nodes {
		if len(n.incoming) == 0 {
			continue
		}
		last := slices.MaxFunc(slices.Collect(maps.Values(n.incoming)), time.Time.Compare)
		time.Sleep(time.Until(last.Add(syncInterval + time.Millisecond)))
		r.await(func() *failure { return r.checkSessions(n) })
		for u := range n.incoming {
			n.knows.add(u)
		}
		clear(n.incoming)
	}
}

// dropIncoming forgets the deliveries that a fault may have interrupted.
func (r *run) dropIncoming() {
	for _, n := range r.running() {
		for u := range n.incoming {
			if u.orphaned() || !r.linkedToAll(n, u.origins) {
				delete(n.incoming, u)
			}
		}
	}
}

// noteLosses allows for the updates that no node or file is certain to have.
func (r *run) noteLosses() {
	lost := func(u *update) bool {
		for _, h := range r.hosts {
			if h.file.has(u) || h.node != nil && h.node.expects([]*update{u}) {
				return false
			}
		}
		return len(u.origins) == 0 || u.orphaned()
	}
	for _, c := range r.counters {
		for _, u := range c.updates {
			if lost(u) {
				u.mayBeLost()
			}
		}
		c.updates = slices.DeleteFunc(c.updates, lost)
	}
	r.updates = slices.DeleteFunc(r.updates, lost)
}

// pool gives every node of a connected group the knowledge of all, and reports whether any lacked some.
func (r *run) pool(group []*node) (behind bool) {
	all := knowledge{}
	for _, u := range r.updates {
		if !slices.ContainsFunc(u.origins, func(n *node) bool { return !slices.Contains(group, n) }) {
			all.add(u)
		}
	}
	for _, n := range group {
		maps.Copy(all, n.knows)
	}
	for _, n := range group {
		behind = behind || len(n.knows) < len(all)
		for u := range all {
			n.knows.add(u)
		}
		n.unsure = false
		for _, m := range group {
			n.met[m] = true
		}
	}
	return behind
}

// noteConflicts finds pairs of nodes that each have updates which no log can bring to the other.
// They apply each other's refunds and keep the higher usage of every key. If only one has such
// updates, its copy of every key wins, although it may have applied the other's updates late.
func (r *run) noteConflicts(group []*node) (found bool) {
	ahead := func(a, b *node) bool {
		return a.unsure || slices.ContainsFunc(a.knows.without(b.knows), func(u *update) bool {
			departed := slices.ContainsFunc(u.origins, func(n *node) bool { return !slices.Contains(group, n) })
			unmet := slices.ContainsFunc(u.origins, func(n *node) bool { return n != b && !n.met[b] }) // it kept no log for b
			return departed || r.bothActed && (unmet || !r.linkedToAll(b, u.origins))
		})
	}
	for _, a := range group {
		for _, b := range group {
			if a == b || !ahead(b, a) {
				continue
			}
			mutual := ahead(a, b)
			found = found || mutual
			for _, u := range a.knows.without(b.knows) {
				bothChanged := slices.ContainsFunc(b.knows.without(a.knows), func(v *update) bool { return v.counter == u.counter })
				u.mayBeOutranked(mutual && bothChanged)
			}
		}
	}
	return found
}
