package gossip

import "testing"

// lone is a node that was told of nobody, and has spent something long ago.
func addStandalone(w *world, name string, amounts ...int64) *node {
	n := w.addNode(name, joins(true))
	for _, v := range amounts {
		n.consume(v)
		w.advanceClock(10 * ms)
	}
	return n
}

// old is two nodes that have known each other for so long that their logs are empty.
func addEstablishedPair(w *world) (a, b *node) {
	a, b = w.addNode("a", joins(true)), w.addNode("b", joins(false))
	connect(a, b)
	w.runFor(2000 * ms)
	a.consume(10)
	b.consume(20)
	w.runFor(2000 * ms)
	return a, b
}

// agree checks that all are ready, have all of key 0, and have lost nothing.
func (w *world) checkCount(want int64, nodes ...*node) {
	w.t.Helper()
	for _, n := range nodes {
		if got := n.count(); got != want || n.Joining() || n.Lost() > 0 || !n.Quiet() || !n.Heard() {
			w.t.Errorf("%s has %d of %d, joining %v, lost %d, quiet %v, hears all %v", n.name, got, want, n.Joining(), n.Lost(), n.Quiet(), n.Heard())
		}
	}
}

// A lone node that has told nobody anything joins the cluster that it meets, and
// what it has spent is known there; at once: it does not wait until streams time out.
func TestLoneNodeJoins(t *testing.T) {
	w := newWorld(t)
	w.autoRedial = true
	l := addStandalone(w, "l", 1, 2)
	a, b := addEstablishedPair(w)
	connect(l, a, b)
	w.runFor(100 * ms)
	if l.Joining() || l.missing > 0 {
		t.Errorf("after 100 ms: joining %v, %d chunks missing", l.Joining(), l.missing)
	}
	w.runFor(3000 * ms)
	w.checkCount(33, l, a, b)
	for _, n := range []*node{a, b} {
		if len(n.chunks) > 0 && n == a {
			t.Errorf("%s has turned newcomer", n.name)
		}
	}
}

// When a node starts to join again, its peers open new sessions at once, without waiting for their
// streams to time out.
func TestNewcomerIsHeldForAtOnce(t *testing.T) {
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
		t.Error("the lone node has not joined")
	}
}

// A lone node that has sent or applied a delta does not join: clusters
// formed apart exchange what their logs hold, and nothing is doubled.
func TestLoneNodeThatToldSomebody(t *testing.T) {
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
			t.Errorf("%s has %d, joining %v, quiet %v", n.name, got, n.Joining(), n.Quiet())
		}
	}
	if len(l.chunks) > 0 || len(m.chunks) != chunks {
		t.Error("nodes of a cluster have joined anew")
	}
}

// Two ready standalone nodes discover each other, and each joins the other. That terminates: the one with
// the lower name is ready first.
func TestTwoLoneNodesMeet(t *testing.T) {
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
func TestLoneNodeMetThroughANewcomer(t *testing.T) {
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
