package sim

import "math"

// central is one bucket for the whole cluster, which counts every allowed take immediately. It
// implements GCRA in floating point and virtual time.
type central struct{ full float64 }

// take charges n events if they fit the burst.
func (c *central) take(at, n int64, l Limit) bool {
	if c.used(at, l.interval())+float64(n) > float64(l.Burst) {
		return false
	}
	c.charge(at, n, l.interval())
	return true
}

func (c *central) charge(at, n int64, interval float64) {
	c.full = math.Max(c.full, float64(at)) + float64(n)*interval
}

// used returns the events that have not refilled yet.
func (c *central) used(at int64, interval float64) float64 {
	return math.Max(0, c.full-float64(at)) / interval
}

// trueWindow is a window aligned to true time. count is the events allowed during it, and misplaced is
// the part that nodes with wrong clocks counted in another window.
type trueWindow struct{ count, misplaced int64 }

func (k *key) window(start int64) *trueWindow {
	t := k.trueWindows[start]
	if t == nil {
		t = &trueWindow{}
		k.trueWindows[start] = t
	}
	return t
}

// consumeCentrally adds allowed events to the cluster-wide count. Their node counted them in the
// window that begins at start.
func (w *World) consumeCentrally(k *key, events, start int64) {
	k.central.charge(w.now, events, k.interval())
	switch {
	case k.log():
		k.events.count(w.now, events)
	case k.windows():
		t := k.window(k.windowStart(w.trueTime()))
		t.count += events
		if start != k.windowStart(w.trueTime()) {
			t.misplaced += events
		}
	}
}

// refundCentrally subtracts a refund from the cluster-wide count. In a log it removes the newest
// events, which no node counts for longer.
func (w *World) refundCentrally(k *key, events, start int64) {
	k.refunded += events
	k.central.full -= float64(events) * k.interval()
	switch {
	case k.log():
		k.events.count(math.MaxInt64, -events)
	case k.windows():
		k.window(start).count -= events
	}
}

// overshoot returns the overshoot of a key, in events: its usage above B + R·t in the worst interval
// that ends now, or above the limit of the current window.
func (w *World) overshoot(k *key) float64 {
	most := float64(k.capacity())
	switch {
	case k.windows():
		start := k.windowStart(w.trueTime())
		used := float64(max(k.window(start).count, 0))
		if k.Algorithm == SlidingWindow {
			left := float64(start + k.Per - w.trueTime())
			used += math.Floor(float64(max(k.window(start-k.Per).count, 0)) * left / float64(k.Per))
		}
		return math.Max(0, used-most)
	case k.log():
		short := 3e-6 * float64(w.opts.DriftPPM) * float64(w.now) // a clock may run fast
		return math.Max(0, float64(k.events.since(w.now-k.Per+int64(short)))-most)
	}
	return math.Max(0, k.central.used(w.now, k.interval())-most)
}

// unreceived returns the usage of a key that the node neither caused nor has applied.
func (n *Node) unreceived(k *key) int64 {
	return k.total - n.book.allowed[k.index] - n.book.applied[k.index] - n.book.held[k.index]
}

// unreceivedAt is like unreceived, for one counter.
func (n *Node) unreceivedAt(at int) int64 { return n.w.total.at(at) - n.book.known.at(at) }

// checkOvershoot checks the part of the overshoot bound that holds on any network: a take exceeds the
// limit only by usage that its node has not received, or has discarded as late. The bound allows for
// refunds, which can arrive before their takes. Windows that a node with a wrong clock counts
// differently are skipped.
func (w *World) checkOvershoot(n *Node, k *key, at int) {
	if k.changed || n.book.inexact[k.index] || k.windows() && (w.displaced[at] || w.counters[at].start != k.windowStart(w.trueTime())) {
		return
	}
	overshoot, unreceived := w.overshoot(k), n.unreceived(k)
	w.Stats.Excess = math.Max(w.Stats.Excess, overshoot)
	most := float64(unreceived+w.discarded(n)) + n.book.refilled[k.index] + n.slack(k)
	if k.windows() {
		most = n.windowBound(k, at)
	}
	if overshoot > most+float64(k.refunded) {
		w.failOvershoot("%v overspends key %d by %.3f events, with %d not received", n, k.index, overshoot, unreceived)
	}
	if w.opts.CheckFullBound {
		w.checkBound(n, k, overshoot, unreceived)
	}
}

// windowBound returns the overshoot bound for a window: the usage that the node has not received,
// plus the usage that others count in another window. A sliding window adds the share of the
// previous window that corresponds to the node's clock error.
func (n *Node) windowBound(k *key, at int) float64 {
	w, start := n.w, n.w.counters[at].start
	most := float64(n.unreceivedAt(at) + max(k.window(start).misplaced, 0))
	if k.Algorithm == SlidingWindow {
		before := w.counterOf(k.index, start-k.Per, k.Per)
		off := math.Abs(float64(n.clusterTime()-w.trueTime())) / float64(k.Per)
		if w.displaced[before] {
			return math.Inf(1)
		}
		most += float64(max(n.unreceivedAt(before), 0)+max(k.window(start-k.Per).misplaced, 0)) + float64(max(n.book.known.at(before), 0))*off + 1
	}
	return most
}

func (w *World) failOvershoot(format string, args ...any) {
	if !w.opts.RateOnly {
		w.failf(format, args...)
	}
}

// slack returns the error from clock drift so far, in events of a key. A node refills by its own
// clock, and converts a peer's times with an offset that can be a minute old.
func (w *World) slack(k *key) float64 {
	const rounding = 1e-6
	return rounding + 3e-6*float64(w.opts.DriftPPM)*k.rate(w.now)
}

// slack returns [World.slack] plus the error from misjudging the age of a state file.
func (n *Node) slack(k *key) float64 {
	off := n.book.timeError[k.index]
	early := k.rate(off)
	if from := n.w.now - k.Per; k.log() && off > 0 { // the events of one take expire together
		early = max(early, float64(k.events.since(from)-k.events.since(from+off)))
	}
	return n.w.slack(k) + early
}

// discarded returns a bound on the late usage that the node has discarded or was never sent. The
// count is doubled because each discard can also drop a fraction of an event. A repaired key may
// lack what any node has discarded.
func (w *World) discarded(n *Node) int64 {
	if n.book.repaired {
		return w.discardedAnywhere()
	}
	return 2 * (n.book.discarded + w.droppedStale())
}

func (w *World) discardedAnywhere() int64 { return 2 * (w.Stats.Forgiven + w.droppedStale()) }

func (w *World) recordDiscards(n *Node) {
	now := n.table.Stats().Forgiven
	if now > n.book.discarded {
		w.reach(Discarded)
	}
	w.Stats.Forgiven += now - n.book.discarded
	n.book.discarded = now
}

// checkRate checks debt repayment for a key that was first requested at since. Its usage must be at
// most B + R·t plus the overshoot bound, and no delta may have been discarded.
func (w *World) checkRate(k *key, since int64) error {
	if most := float64(k.Burst) + k.rate(w.now-since) + float64(w.Stats.Bound); float64(k.total) > most {
		w.failf("key %d was admitted %d events since %d ms, at most %.0f allowed", k.index, k.total, since/Millisecond, most)
	}
	if w.Stats.Forgiven > 0 {
		w.failf("%d events were discarded although no delta was late", w.Stats.Forgiven)
	}
	return w.err
}
