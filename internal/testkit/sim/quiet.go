package sim

import (
	"fmt"
	"math"
)

const (
	// longLived is the shortest period of a limit whose usage outlasts a run. Routine repair
	// leaves the differences in other limits to expire.
	longLived = 60 * Second

	// repairDeadline is how long nodes may disagree after all logs have been delivered. With
	// the smallest frames and the most jitter, one copy of a table takes over ten seconds.
	repairDeadline = 300 * Second
)

// usage returns the events that count against a key at the node, including debt.
func (n *Node) usage(k *key) int64 {
	l := n.limits[k.limit]
	used, _ := n.table.Used(l, l.Hash(k.name), n.now())
	return used
}

// isLongLived reports whether all nodes have the same long-lived limit for a key.
func (w *World) isLongLived(k *key) bool {
	l := w.nodes[0].limit(k)
	for _, n := range w.nodes {
		if n.limits[k.limit] == nil || n.limit(k) != l {
			return false
		}
	}
	return l.Per >= longLived && l.Algorithm != Concurrency
}

// disagreement describes a long-lived key whose usage differs between two nodes, or returns "".
// Usage that decays may differ by rounding, and by the second that repair tolerates.
func (w *World) disagreement() string {
	for _, k := range w.keys {
		if !w.isLongLived(k) {
			continue
		}
		tolerance := int64(0)
		if l := w.nodes[0].limit(k); l.bucket() || l.Algorithm == SlidingWindow {
			tolerance = 1 + int64(l.rate(Second))
		}
		for i, n := range w.nodes {
			for _, m := range w.nodes[:i] {
				if a, b := n.usage(k), m.usage(k); max(a-b, b-a) > tolerance && n.canRepair(m) {
					return fmt.Sprintf("%v counts %d events of key %d, %v %d", n, a, k.index, m, b)
				}
			}
		}
	}
	return ""
}

// canRepair reports whether two nodes' cluster times are close enough for repair. After several wall
// clocks have jumped by hours, cluster times can need days to slew together.
func (n *Node) canRepair(m *Node) bool {
	apart := n.clusterTime() - m.clusterTime()
	return max(apart, -apart) < Second
}

// checkUsage bounds a long-lived key's usage by the node's own books, whatever repair has done. The
// error is at most the amounts of the refunds, resets and settlements that may have crossed.
func (w *World) checkUsage(n *Node, k *key) {
	if k.changed || !w.isLongLived(k) {
		return
	}
	included := k.total - n.unreceived(k)
	least, most := included-k.refunded, included+k.refunded
	if n.book.inexact[k.index] || k.merged || k.windows() { // it may have usage that its books have dropped
		most = k.total + k.refunded
	}
	switch {
	case k.Algorithm == SlidingWindow, k.windows() && n.tallies[k.index].exactFrom > 0: // after a clock jump, repair can count an event in both windows
		least, most = 0, 2*most
	case k.windows(), n.book.inexact[k.index]: // the tally has each window
		least = 0
	case k.bucket():
		least -= w.discardedAnywhere() + int64(math.Ceil(k.rate(w.now)+n.book.refilled[k.index]+n.slack(k)))
		most++
		least = min(least, 2*k.Burst) // more than a burst of debt may be capped
	default:
		least -= int64(n.book.refilled[k.index])
	}
	if used := n.usage(k); used < least || used > most {
		w.failf("%v counts %d events of key %d, want %d to %d", n, used, k.index, least, most)
	}
}

// checkIdle checks the invariants of a cluster in which everything has been replicated.
func (w *World) checkIdle() error {
	for _, n := range w.nodes {
		for _, origin := range w.nodes {
			if origin != n {
				w.checkAmounts(n, origin)
			}
		}
		if s := n.table.Stats(); s.Evicted > 0 || s.Overflowed > 0 {
			w.failf("%v has evicted keys, so its balances cannot be checked", n)
		}
		w.recordDiscards(n)
		n.checkCounts()
		for _, k := range w.keys {
			if k.bucket() {
				w.checkBalance(n, k)
			}
			w.checkUsage(n, k)
		}
	}
	w.checkRecords()
	for _, k := range w.keys {
		switch {
		case k.bucket():
			w.checkBalancesAgree(k)
		case k.windows():
			w.checkWindowsAgree(k)
		default:
			w.checkLogsAgree(k)
		}
	}
	return w.err
}

// checkAmounts checks exactly-once delivery. A node must have applied all usage of a live origin
// since it began to receive its log, except for counted losses and windows that ended before they
// were sent. With state transfer, it must have the whole log.
func (w *World) checkAmounts(n, origin *Node) {
	a, head := n.book.accounts[origin.id], uint64(len(origin.book.records))
	if head > 0 && !a.upTo(head) {
		w.failf("%v is idle and lacks log records of %v", n, origin)
		return
	}
	if a == nil {
		return
	}
	want := w.scratch()
	for d := uint64(1); d <= head; d++ {
		for _, x := range origin.book.records[d-1] {
			if a.keys[w.counters[x.counter].key].covers(d) {
				want[x.counter] += x.n
			}
		}
	}
	for i, v := range want {
		if s := w.counters[i]; a.applied.at(i) != v && !n.book.inexact[s.key] && !origin.windowExpired(s) && !origin.mayHaveDropped(s, v-a.applied.at(i)) {
			w.failf("%v has applied %d events of %v of %v, which spent %d", n, a.applied.at(i), s, origin, v)
		}
	}
	for k := range a.keys {
		if w.opts.Joins && !w.opts.Lossy && !n.book.inexact[k] && !a.keys[k].complete(head) {
			w.failf("%v covers key %d of %v with only %v of %d log records", n, k, origin, a.keys[k].spans, head)
		}
	}
}

// checkHandover checks that every peer that a leaving node knows has received its whole log.
func (w *World) checkHandover(n *Node) {
	for _, m := range w.nodes {
		if m == n || m.gone || !n.knows[m.id] {
			continue
		}
		if a, head := m.book.accounts[n.id], uint64(len(n.book.records)); n.book.unsentEvents() > 0 || head > 0 && !a.upTo(head) {
			w.failf("%v leaves and %v lacks log records of it", n, m)
		}
	}
	w.reach(Handovers)
}

// checkBalance replays the takes that a node has allowed or received, in order of time. The node
// must not have more remaining than the replay.
func (w *World) checkBalance(n *Node, k *key) {
	if k.changed || n.banned(k) > 0 || n.book.inexact[k.index] {
		return
	}
	var c central
	for i := range w.takes {
		t := &w.takes[i]
		if t.key != k.index {
			continue
		}
		if a := n.book.accounts[t.by.id]; t.by == n || a != nil && a.keys[k.index].covers(t.seq) {
			c.charge(t.at, t.n, k.interval())
		}
	}
	most := math.Max(0, float64(k.Burst)-c.used(w.now, k.interval()))
	if got := float64(n.peek(k).Remaining); got > most+n.book.refilled[k.index]+n.slack(k)+float64(w.discarded(n)+k.refunded) {
		w.failf("%v has %.0f left of key %d, a central bucket %.3f", n, got, k.index, most)
	}
}

// checkBalancesAgree checks that all balances are equal, give or take one,
// unless a bucket was full while a delta was in transit. A node has less by what it still yields.
func (w *World) checkBalancesAgree(k *key) {
	most := math.Max(0, float64(k.Burst)-k.central.used(w.now, k.interval()))
	for _, n := range w.nodes {
		if w.discarded(n) > 0 || n.unreceived(k) != 0 || !w.comparable(n, k) {
			return
		}
	}
	for _, n := range w.nodes {
		if got := float64(n.peek(k).Remaining); got < most-1-math.Ceil(k.rate(n.book.yielded[k.index]))-n.slack(k) {
			w.failf("%v has %.0f left of key %d, a central bucket %.3f", n, got, k.index, most)
		}
	}
	if most < float64(k.Burst)-1 {
		w.reach(Compared)
	}
}

// comparable reports whether a node cannot have discarded refill that a delta in transit would have
// used. That holds if less than an event refills during the run, or if its bucket has not been full
// since World.since. Keys with refunds are excluded, because a refund may also find the bucket full.
func (w *World) comparable(n *Node, k *key) bool {
	return !k.mixedOps && !k.changed && !n.book.inexact[k.index] && (k.rate(w.now) < 0.5 || n.book.fullAt[k.index] < w.since)
}
