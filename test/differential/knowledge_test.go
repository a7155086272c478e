package differential_test

import (
	"maps"
	"slices"
	"time"
)

// An update is an operation that changed a counter.
type update struct {
	counter *counter
	origins []*node // one of them logged it; none for a limit change
	adds    bool    // it only raises usage, so a merge by maximum preserves it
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

// An exemption is a reason why a counter may differ from the reference. Nodes must still agree.
type exemption string

const (
	concurrent    exemption = "both sides changed the key"
	noCopy        exemption = "no copy is certain to have survived"
	mergedByMax   exemption = "no node had all updates, and a merge by maximum could lose one"
	replayedLate  exemption = "both sides acted, and the only complete copy applied a refund or conversion late"
	lostResponse  exemption = "the owner's response was lost"
	noBorrowing   exemption = "a reservation fell back to shared mode, which does not borrow"
	closeDecision exemption = "rounding or delay changed a decision"
)

func (r *run) exempt(c *counter, why exemption) {
	if c.exempt == "" {
		c.exempt = why
		r.log(c, " may differ from now on: ", why)
	}
}

// expects reports whether n has each of the updates, or is about to receive it.
func (n *node) expects(updates []*update) bool {
	return !slices.ContainsFunc(updates, func(u *update) bool { return !n.knows.has(u) && !n.incoming.has(u) })
}

func allExpect(nodes []*node, updates []*update) bool {
	return !slices.ContainsFunc(nodes, func(n *node) bool { return !n.expects(updates) })
}

// record notes an update that one of origins has made.
func (r *run) record(c *counter, origins []*node, adds bool) {
	u := &update{counter: c, origins: origins, adds: adds}
	r.updates, c.updates = append(r.updates, u), append(c.updates, u)
	for _, n := range r.running() {
		switch {
		case len(origins) == 1 && origins[0] == n:
			n.knows.add(u)
		case r.linkedToAll(n, origins):
			n.incoming.add(u)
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
				r.diverged = true
			}
		}
	}
}

// noteLosses exempts the counters with an update that no node or file is certain to have.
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
		if slices.ContainsFunc(c.updates, lost) {
			r.exempt(c, noCopy)
			c.updates = slices.DeleteFunc(c.updates, lost)
		}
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
// They keep the higher usage of every key, which undoes whatever lowered it on one of them. If only one
// has such updates, its copy of every key wins.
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
			why := replayedLate
			if ahead(a, b) {
				why, found, r.diverged = mergedByMax, true, true
			}
			for _, u := range a.knows.without(b.knows) {
				split := why == mergedByMax && slices.ContainsFunc(b.knows.without(a.knows), func(v *update) bool { return v.counter == u.counter })
				if !u.adds || split {
					r.exempt(u.counter, why)
				}
			}
		}
	}
	return found
}
