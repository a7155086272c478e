package sim

import (
	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/table"
)

// Ask is one take of a key under a limit, by their places in Options.
type Ask struct {
	Limit, Key int
	N          int64
}

func (w *World) key(limit, k int) *key { return w.keys[w.first[limit]+k] }

// Take asks a node for events now, and has the oracle judge the answer. A node that is
// down or leaves answers no.
func (w *World) Take(place int, a Ask) bool {
	n, k := w.nodes[place], w.key(a.Limit, a.Key)
	if n.gone || n.leaving {
		return false
	}
	if k.bucket() && k.asked.take(w.now, a.N, k.Limit) {
		k.granted += a.N
	}
	before := n.peek(k)
	n.foundFull(k.index, before)
	r := n.apply(n.request(op.Take, k, a.N))
	n.judge(k, a.N, before, r.Result)
	if r.OK {
		w.admit(n, k, a.N, r.Receipt.Mark)
		w.grants = append(w.grants, grant{n, k, a.N, r.Receipt})
	} else if before.OK && a.N <= before.Remaining {
		w.failf("%v refuses %d of key %d and has %d left", n, a.N, k.index, before.Remaining)
	}
	return r.OK
}

// TakeAll is Take for several keys, all or none.
func (w *World) TakeAll(place int, asks ...Ask) bool {
	n := w.nodes[place]
	if n.gone || n.leaving {
		return false
	}
	var items []op.Item
	var before []table.Result
	for _, a := range asks {
		k := w.key(a.Limit, a.Key)
		items = append(items, op.Item{Req: n.request(op.Take, k, a.N)})
		before = append(before, n.peek(k))
		n.foundFull(k.index, before[len(before)-1])
	}
	ok := n.executor().TakeAll(n.now(), items)
	for i, a := range asks {
		k := w.key(a.Limit, a.Key)
		items[i].Res.OK = ok
		n.judge(k, a.N, before[i], items[i].Res.Result)
		if ok {
			w.admit(n, k, a.N, items[i].Res.Receipt.Mark)
		}
	}
	return ok
}

// Peek is what is left of a key as a node sees it.
func (w *World) Peek(place, limit, k int) int64 {
	return w.nodes[place].peek(w.key(limit, k)).Remaining
}

// peek is what a node answers to somebody who only looks, which the oracle checks.
func (n *Node) peek(k *key) table.Result {
	if n.limits[k.limit] == nil {
		return table.Result{}
	}
	r := n.glance(k)
	n.see(k, r)
	return r
}

func (n *Node) glance(k *key) table.Result {
	l := n.limits[k.limit]
	if l == nil {
		return table.Result{}
	}
	return n.table.Peek(l, l.Hash(k.name), n.now(), 0)
}

// judge holds an answer against the balance before it: nothing is admitted beyond it, a
// refusal changes nothing, and nobody is told to wait for longer than helps.
func (n *Node) judge(k *key, events int64, before, r table.Result) {
	w, after := n.w, n.glance(k)
	n.recordf(k, "takes %d of %s %s: %v, %d left", events, k.Name, k.name, r.OK, after.Remaining)
	switch {
	case r.OK && !n.consumes(k, events, before.Remaining-after.Remaining):
		w.failf("%v took %d of %d of key %d: %d left", n, events, before.Remaining, k.index, after.Remaining)
	case !r.OK && (after.Remaining != before.Remaining || after.ResetAfter != before.ResetAfter):
		w.failf("%v refused and changed key %d: %+v, before %+v", n, k.index, after, before)
	case !r.OK && !n.limit(k).bucket() && events <= n.limit(k).most() && r.RetryAfter > max(3*n.limit(k).Per, n.banned(k)):
		w.failf("%v locks key %d out for %d ms", n, k.index, r.RetryAfter/Millisecond)
	}
	if !r.OK {
		w.Stats.Refused++
	}
}

// consumes reports whether a take of events may lower Remaining by so much. A window whose refunds
// exceed its usage has a negative count, which the take fills first.
func (n *Node) consumes(k *key, events, by int64) bool {
	l, t := n.limit(k), &n.tallies[k.index]
	if !l.windows() || !k.verbs {
		return by == events
	}
	start := l.cut(n.cluster())
	if start < t.exact {
		return by >= 0 && by <= events
	}
	return by == max(events+min(t.counts[start], 0), 0)
}

// admit books an admission, and holds it against the judge of the whole cluster.
func (w *World) admit(n *Node, k *key, events int64, mark table.Row) {
	w.admitted(n, k, events, w.bookDelta(n, k, events, mark))
}

// bookDelta books events that n must replicate as a delta, and returns their spot.
func (w *World) bookDelta(n *Node, k *key, events int64, mark table.Row) int {
	at := w.spotOf(k.index, mark.Start, mark.Per)
	n.tallies[k.index].take(n, k, events)
	n.tell(at, events)
	b := &n.book
	b.pending[k.index] = append(b.pending[k.index], len(w.takes))
	w.takes = append(w.takes, take{w.now, n, k.index, events, 0})
	return at
}

func (w *World) admitted(n *Node, k *key, events int64, at int) {
	w.Stats.Takes++
	w.consumed(n, k, events, at)
	w.checkExcess(n, k, at)
	n.peek(k)
}

func (w *World) consumed(n *Node, k *key, events int64, at int) {
	n.unsure(k, at)
	w.spend(k, events, w.spots[at].start)
	n.remember(k.index)
}

// foundFull notes that a bucket is full: news that is under way then may find refill
// discarded.
func (n *Node) foundFull(k int, r table.Result) {
	if r.ResetAfter == 0 {
		n.book.fullAt[k] = n.w.now
	}
}

func (n *Node) beforeCharge(k int) { n.foundFull(k, n.glance(n.w.keys[k])) }
