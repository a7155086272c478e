package gossip

import "testing"

// addStandalone starts a node that is ready without peers, and logs each amount on key 0.
func addStandalone(w *world, name string, amounts ...int64) *node {
	n := w.addNode(name, joins(true))
	for _, v := range amounts {
		n.consume(v)
		w.advanceClock(10 * ms)
	}
	return n
}

// addEstablishedPair starts a cluster of two nodes that count 30 events on key 0. Their logs are already
// empty, so only a snapshot can supply those events.
func addEstablishedPair(w *world) (a, b *node) {
	a, b = w.addNode("a", joins(true)), w.addNode("b", joins(false))
	connect(a, b)
	w.runFor(2000 * ms)
	a.consume(10)
	b.consume(20)
	w.runFor(2000 * ms)
	return a, b
}

// checkCount checks that each node counts want events on key 0. It must be ready, with all sessions
// established, its log acknowledged and nothing lost.
func (w *world) checkCount(want int64, nodes ...*node) {
	w.t.Helper()
	for _, n := range nodes {
		if got := n.count(); got != want || n.Joining() || n.Lost() > 0 || !n.Quiet() || !n.Heard() {
			w.t.Errorf("%s: got %d events, want %d; got joining %v, lost %d, quiet %v, all sessions established %v; want false, 0, true, true", n.name, got, want, n.Joining(), n.Lost(), n.Quiet(), n.Heard())
		}
	}
}

// A standalone node that has replicated nothing joins a cluster as soon as it discovers one, without waiting
// for streams to time out. Its own usage reaches the cluster.
func TestStandaloneNodeJoins(t *testing.T) {
	w := newWorld(t)
	w.autoRedial = true
	l := addStandalone(w, "l", 1, 2)
	a, b := addEstablishedPair(w)
	connect(l, a, b)
	w.runFor(100 * ms)
	if l.Joining() || l.missing > 0 {
		t.Errorf("after 100 ms: joining %v, %d chunks missing; want false, 0", l.Joining(), l.missing)
	}
	w.runFor(3000 * ms)
	w.checkCount(33, l, a, b)
	for _, n := range []*node{a, b} {
		if len(n.chunks) > 0 && n == a {
			t.Errorf("%s received a state transfer, want none for the cluster's first node", n.name)
		}
	}
}

// When a node starts to join again, its peers open new sessions at once, without waiting for their
// streams to time out.
func TestRejoiningNodeGetsSessionsAtOnce(t *testing.T) {
	w := newWorld(t)
	w.autoRedial = true
	l := addStandalone(w, "l", 1, 2)
	a, n := w.addNode("a", joins(true)), w.addNode("n", joins(false))
	a.chunksPerResponse = 1
	a.consume(10)
	connect(a, n)
	w.runFor(20 * ms)
	n.markAlive(l)
	l.markAlive(n)
	n.openStream(l)
	l.openStream(n)
	for range 500 {
		if w.runFor(ms); !n.Joining() {
			break
		}
	}
	w.crash(a)
	n.markDead(a)
	w.runFor(300 * ms)
	w.checkCount(13, l, n)
	if len(l.chunks) == 0 {
		t.Error("the standalone node received no snapshot, want a state transfer")
	}
}

// A node that has sent or applied a delta does not join again. Clusters that formed separately exchange what
// their logs still have, and count nothing twice.
func TestSeparateClustersDoNotJoinAgain(t *testing.T) {
	w := newWorld(t)
	w.autoRedial = true
	l := addStandalone(w, "l", 1, 2)
	m := w.addNode("m", joins(false))
	connect(l, m)
	w.runFor(3000 * ms)
	w.checkCount(3, l, m)
	a, b := addEstablishedPair(w)
	chunks := len(m.chunks)
	connect(l, m, a, b)
	l.consume(100)
	b.consume(200)
	w.runFor(5000 * ms)
	for _, n := range w.nodes() {
		if got := n.count(); got < 300 || got > 333 || n.Joining() || !n.Quiet() {
			t.Errorf("%s has %d, joining %v, quiet %v; want 300 to 333, false, true", n.name, got, n.Joining(), n.Quiet())
		}
	}
	if len(l.chunks) > 0 || len(m.chunks) != chunks {
		t.Errorf("got %d and %d new snapshots, want none", len(l.chunks), len(m.chunks)-chunks)
	}
}

// Two ready standalone nodes discover each other, and each joins the other. That terminates: the one with
// the lower name is ready first.
func TestTwoStandaloneNodesConverge(t *testing.T) {
	for delay := range int64(30) {
		w := newWorld(t)
		w.autoRedial = true
		a, b := addStandalone(w, "a", 1), addStandalone(w, "b", 10)
		a.markAlive(b)
		a.openStream(b)
		w.runFor(delay * ms / 2)
		b.markAlive(a)
		b.openStream(a)
		w.runFor(4000 * ms)
		w.checkCount(11, a, b)
	}
}

// A joining node discovers a standalone node first, and then a cluster. The standalone node must not
// act as donor while the joining node knows members that it does not. As a donor it would never join
// them itself, and would miss their usage.
func TestStandaloneNodeJoinsBeforeItDonates(t *testing.T) {
	for late := range int64(40) {
		w := newWorld(t)
		w.autoRedial = true
		l := addStandalone(w, "l", 1, 2)
		a, b := addEstablishedPair(w)
		n := w.addNode("n", joins(false))
		connect(n, a, b)
		n.markAlive(l)
		l.markAlive(n)
		n.openStream(l)
		l.openStream(n)
		w.runFor(late * 20 * ms)
		connect(l, n, a, b)
		w.runFor(6000 * ms)
		w.checkCount(33, l, a, b, n)
	}
}
