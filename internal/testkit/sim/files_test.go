package sim

import "testing"

// clusterWithStateFiles returns three joined nodes with the limit l, at the start of an hour.
func clusterWithStateFiles(t *testing.T, l Limit) *World {
	w := New(Options{Seed: 1, Nodes: 3, Limits: []Limit{l, fillerLimit}, Epoch: startOfHour, Joins: true, FirstNodeReady: true, SnapshotStepKeys: 1, Files: true})
	w.DiscoverAll(Millisecond)
	w.runUntilReady(t)
	return w
}

// restartFromFile restarts a host from its state file.
func (w *World) restartFromFile(t *testing.T, host int) {
	t.Helper()
	if w.restart(host); !w.nodes[host].fromFile {
		t.Fatalf("n%d started empty, want it to load its state file", host)
	}
}

// A restarted node has the usage in its state file at once, and its peers' later usage when it is ready.
// No node counts the file's usage twice.
func TestStateFileUsageCountsOnce(t *testing.T) {
	for _, l := range limitPerAlgorithm(100) {
		w := clusterWithStateFiles(t, l)
		w.Take(node0, Request{Key: firstKey, N: 30})
		w.Take(node2, Request{Key: firstKey, N: 20})
		w.advance(timeToReplicate)
		w.nodes[2].saveAtOnce()

		w.Take(node2, Request{Key: firstKey, N: 4}) // lost in the crash: neither saved nor replicated
		w.crash(node2)
		w.Take(node0, Request{Key: firstKey, N: 7})
		w.advance(Second)

		w.restartFromFile(t, node2)
		if got := w.Peek(node2, firstLimit, firstKey); got != 100-30-20 {
			t.Errorf("algorithm %d: got %d left with a file, want 50", l.Algorithm, got)
		}

		w.Take(node2, Request{Key: firstKey, N: 3})
		w.runUntilReady(t)
		if got := w.Peek(node2, firstLimit, firstKey); got != 100-30-20-7-3 {
			t.Errorf("algorithm %d: got %d left once the node is ready, want 40", l.Algorithm, got)
		}
		w.advance(timeToReplicate)
		checkAllRemaining(t, w, "afterwards", 40)
		w.checkNoLoss(t)
	}
}

// All nodes crash and restart from their state files. The newest file's counts apply on all of them.
func TestAllNodesRestartFromStateFiles(t *testing.T) {
	for _, l := range limitPerAlgorithm(100) {
		w := clusterWithStateFiles(t, l)
		w.Take(node0, Request{Key: firstKey, N: 30})
		w.advance(timeToReplicate)
		for _, n := range w.nodes {
			n.saveAtOnce()
			w.advance(10 * Millisecond)
		}

		// Only node 1's file gets this take.
		w.Take(node1, Request{Key: firstKey, N: 25})
		w.advance(timeToReplicate)
		w.nodes[1].saveAtOnce()

		for host := range w.nodes {
			w.crash(host)
		}
		w.advance(3 * Second)
		for host := range w.nodes {
			w.restartFromFile(t, host)
		}
		w.runUntilReady(t)
		checkAllRemaining(t, w, "after all restarted", 100-30-25)
		w.checkNoLoss(t)
	}
}

// A hold has expired when a node writes its file. Another node settles it late, as 5, and then all
// usage is refunded. The restarted node must not count the 5.
func TestHoldSettledSinceTheFile(t *testing.T) {
	for _, l := range limitPerAlgorithm(100) {
		w := clusterWithStateFiles(t, l)
		h := w.Hold(node0, Request{Key: firstKey, N: 7}, 100*Millisecond)
		w.takeFillerKeys(node1)
		w.advance(timeToReplicate)
		w.nodes[2].saveAtOnce()
		w.crash(node2)

		w.Settle(node0, h, 5)
		w.advance(timeToReplicate)
		w.Reset(node1, firstLimit, firstKey)
		w.advance(Second)

		w.restartFromFile(t, node2)
		w.runUntilReady(t)
		w.advance(timeToReplicate)
		checkAllRemaining(t, w, "after the reset", 100)
		w.checkNoLoss(t)
	}
}

// A limit's period changes across a restart. The usage in the state file counts in the window in
// which the node first accesses the key.
func TestStateFileWithDifferentPeriod(t *testing.T) {
	l := Limit{Name: "a", Events: 20, Per: Second, Keys: 1, Algorithm: SlidingWindow}
	w := clusterWithStateFiles(t, l)
	w.Take(node2, Request{Key: firstKey, N: 5})
	w.nodes[2].saveAtOnce()

	l.Per = 200 * Millisecond
	w.ChangeAll(firstLimit, l)
	for host := range w.nodes { // so that no peer makes the restarted node access its keys
		w.crash(host)
	}

	w.restartFromFile(t, node2)
	w.advance(500 * Millisecond)
	w.Peek(node2, firstLimit, firstKey) // the oracle checks the result
	if w.err != nil {
		t.Error(w.err)
	}
}
