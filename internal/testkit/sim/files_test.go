package sim

import "testing"

// clusterWithStateFiles returns three joined nodes with the limit l, at the start of an hour.
func clusterWithStateFiles(t *testing.T, l Limit) *World {
	w := New(Options{Seed: 1, Nodes: 3, Limits: []Limit{l, fillerLimit}, Epoch: 1_699_999_200 * Second, Joins: true, FirstNodeReady: true, SnapshotStepKeys: 1, Files: true})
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
		w.Take(0, Request{Key: 0, N: 30})
		w.Take(2, Request{Key: 0, N: 20})
		_ = w.Run(300 * Millisecond)
		w.nodes[2].saveAtOnce()
		w.Take(2, Request{Key: 0, N: 4}) // lost in the crash: neither saved nor replicated
		w.crash(2)
		w.Take(0, Request{Key: 0, N: 7})
		_ = w.Run(Second)
		w.restartFromFile(t, 2)
		if got := w.Peek(2, firstLimit, firstKey); got != 50 {
			t.Errorf("algorithm %d: got %d left with a file, want 50", l.Algorithm, got)
		}
		w.Take(2, Request{Key: 0, N: 3})
		w.runUntilReady(t)
		if got := w.Peek(2, firstLimit, firstKey); got != 40 {
			t.Errorf("algorithm %d: got %d left once the node is ready, want 40", l.Algorithm, got)
		}
		_ = w.Run(300 * Millisecond)
		checkAllRemaining(t, w, "afterwards", 40)
		w.checkNoLoss(t)
	}
}

// All nodes crash and restart from their state files. The newest file's counts apply on all of them.
func TestAllNodesRestartFromStateFiles(t *testing.T) {
	for _, l := range limitPerAlgorithm(100) {
		w := clusterWithStateFiles(t, l)
		w.Take(0, Request{Key: 0, N: 30})
		_ = w.Run(300 * Millisecond)
		for _, n := range w.nodes {
			n.saveAtOnce()
			_ = w.Run(10 * Millisecond)
		}
		w.Take(1, Request{Key: 0, N: 25})
		_ = w.Run(300 * Millisecond)
		w.nodes[1].saveAtOnce()
		for host := range w.nodes {
			w.crash(host)
		}
		_ = w.Run(3 * Second)
		for host := range w.nodes {
			w.restartFromFile(t, host)
		}
		w.runUntilReady(t)
		checkAllRemaining(t, w, "after all restarted", 45)
		w.checkNoLoss(t)
	}
}

// A hold has expired when a node writes its file. Another node settles it late, as 5, and then all
// usage is refunded. The restarted node must not count the 5.
func TestHoldSettledSinceTheFile(t *testing.T) {
	for _, l := range limitPerAlgorithm(100) {
		w := clusterWithStateFiles(t, l)
		h := w.Hold(0, Request{Key: 0, N: 7}, 100*Millisecond)
		w.takeFillerKeys(1)
		_ = w.Run(300 * Millisecond)
		w.nodes[2].saveAtOnce()
		w.crash(2)
		w.Settle(0, h, 5)
		_ = w.Run(300 * Millisecond)
		w.Reset(1, firstLimit, firstKey)
		_ = w.Run(Second)
		w.restartFromFile(t, 2)
		w.runUntilReady(t)
		_ = w.Run(300 * Millisecond)
		checkAllRemaining(t, w, "after the reset", 100)
		w.checkNoLoss(t)
	}
}

// A limit's period changes across a restart. The usage in the state file counts in the window in
// which the node first accesses the key.
func TestStateFileWithDifferentPeriod(t *testing.T) {
	l := Limit{Name: "a", Events: 20, Per: Second, Keys: 1, Algorithm: SlidingWindow}
	w := clusterWithStateFiles(t, l)
	w.Take(2, Request{Key: 0, N: 5})
	w.nodes[2].saveAtOnce()
	l.Per = 200 * Millisecond
	w.ChangeAll(0, l)
	for host := range w.nodes { // so that no peer makes the restarted node access its keys
		w.crash(host)
	}
	w.restartFromFile(t, 2)
	_ = w.Run(500 * Millisecond)
	w.Peek(2, firstLimit, firstKey)
	if w.err != nil {
		t.Error(w.err)
	}
}
