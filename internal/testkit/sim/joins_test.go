package sim

import (
	"iter"
	"testing"

	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/testkit"
)

// joiningCluster returns a cluster whose first node has no seeds, and whose other nodes join it. No usage may
// be lost in it.
func joiningCluster(seed uint64, nodes int, limits ...Limit) *World {
	return New(joiningOptions(seed, nodes, limits...))
}

// joiningOptions returns the options of joiningCluster. Its state transfers use the smallest chunks.
func joiningOptions(seed uint64, nodes int, limits ...Limit) Options {
	o := Chaos(8*seed + 3) // a seed in which no log records are lost
	o.Nodes, o.Joins, o.FirstNodeReady, o.SnapshotStepKeys, o.Limits = nodes, true, true, 1, limits
	return o
}

// joinSeeds yields the random seeds for a test of joins.
func joinSeeds(t *testing.T) iter.Seq[uint64] { return seeds(t, testkit.Size(1, 5, 6)) }

// runUntilReady runs the world until no node is joining.
func (w *World) runUntilReady(t *testing.T) {
	t.Helper()
	for range 8000 {
		if _ = w.Run(Millisecond); w.err != nil || !w.anyJoining() {
			return
		}
	}
	t.Fatalf("seed %d: a node is still joining after 8 s, want all ready", w.opts.Seed)
}

// anyJoining reports whether a live node is still joining.
func (w *World) anyJoining() bool {
	for _, n := range w.nodes {
		if !n.gone && n.engine.Joining() {
			return true
		}
	}
	return false
}

// checkConverged runs the world until it is idle, and checks that all counts agree.
func (w *World) checkConverged(t *testing.T) {
	t.Helper()
	if err := w.Converge(10 * Second); err != nil {
		t.Errorf("%v\nreplay it by: go test ./internal/testkit/sim -run '^%s$'", err, t.Name())
	}
}

// checkNoLoss is like checkConverged, and also checks that no log record was lost.
func (w *World) checkNoLoss(t *testing.T) {
	t.Helper()
	if w.checkConverged(t); w.Stats.Lost > 0 {
		t.Errorf("seed %d: %d log records were lost, want 0", w.opts.Seed, w.Stats.Lost)
	}
}

// No usage is lost when one, two or four of five nodes restart and join under load, on every kind of limit,
// with holds, bans and refunds.
func TestJoinUnderLoad(t *testing.T) {
	testkit.Long(t)
	for seed := range joinSeeds(t) {
		for name, hosts := range map[string][]int{"one": {2}, "two at once": {1, 3}, "all but one": {0, 1, 2, 3}} {
			o := joiningOptions(seed, 5, rules[2*(seed%5):2*(seed%5)+7]...)
			o.Ledger.JoinTimeout = 10 * Second // 64 requests on a lossy network can take five seconds
			w := New(o)
			w.DiscoverAll(100 * Millisecond)
			w.runUntilReady(t)
			w.Drive(Load{PerSecond: 150, Most: 3, NonTakeShare: 0.3}, 3*Second)
			_ = w.Run(500 * Millisecond)
			before := w.Stats.Reached[TakenOver]
			for i, host := range hosts {
				w.After(int64(i)*5*Millisecond, func() { w.crash(host) })
				w.After(300*Millisecond+int64(i)*5*Millisecond, func() { w.restart(host) })
			}
			if err := w.Run(3 * Second); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			w.checkNoLoss(t)
			if got := w.Stats.Reached[TakenOver] - before; got < 3*len(hosts) {
				t.Errorf("%s: got %d state transfers, want at least %d", name, got, 3*len(hosts))
			}
			if len(hosts) > 1 && w.Stats.Reached[Together] == 0 {
				t.Errorf("%s: got no concurrent joins, want some", name)
			}
		}
	}
}

// No usage is lost when all nodes start together and take immediately, and none is configured to be the
// first.
func TestAllJoinAtOnce(t *testing.T) {
	for seed := range joinSeeds(t) {
		o := joiningCluster(seed, 5, rules[:4]...).opts
		o.FirstNodeReady = false
		w := New(o)
		w.DiscoverAll(400 * Millisecond)
		w.Drive(Load{PerSecond: 200, Most: 3}, 2*Second)
		if err := w.Run(3 * Second); err != nil {
			t.Error(err)
		}
		w.checkNoLoss(t)
	}
}

// Counts converge when a node crashes or leaves partway through a state transfer: the donor, the joining node
// or a third node. Each case returns the host that it stopped, which then restarts.
func TestInterruptedStateTransfer(t *testing.T) {
	for seed := range joinSeeds(t) {
		for name, interrupt := range map[string]func(w *World, n *Node) int{
			"donor crashes": func(w *World, n *Node) int { w.crash(n.donor.host); return n.donor.host },
			"donor leaves": func(w *World, n *Node) int {
				w.leave(n.donor.host, 200*Millisecond)
				return n.donor.host
			},
			"joining node crashes": func(w *World, n *Node) int { w.crash(n.host); return n.host },
			"third node crashes": func(w *World, n *Node) int {
				third := (n.donor.host + 1) % len(w.nodes)
				if third == n.host {
					third = (third + 1) % len(w.nodes)
				}
				w.crash(third)
				return third
			},
		} {
			w := joiningCluster(seed, 4, rules[0], rules[7], rules[11], rules[13])
			w.DiscoverAll(100 * Millisecond)
			w.runUntilReady(t)
			w.Drive(Load{PerSecond: 60, Most: 2}, 4*Second)
			w.crash(2)
			w.After(300*Millisecond, func() { w.restart(2) })
			interrupted := false
			w.duringTransfer(2, func(n *Node) {
				host := interrupt(w, n)
				interrupted = true
				w.After(500*Millisecond, func() { w.restart(host) })
			})
			if err := w.Run(5 * Second); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			// A donor that leaves has too little time to hand over. When it returns, its state file and its own donor
			// can each have usage that the other lacks. It then keeps the higher counts, and reports a loss.
			if name == "donor leaves" && w.opts.Files && w.Stats.Reached[ByMaximum] > 0 {
				w.checkConverged(t)
			} else {
				w.checkNoLoss(t)
			}
			if !interrupted {
				t.Errorf("%s: saw no state transfer in progress, want one to interrupt", name)
			}
		}
	}
}

// A node restarts when five events are left, under every algorithm. Once it is ready, it allows five.
// Before that it has no counts, so it may allow the whole limit, which becomes debt on all nodes.
func TestReadyNodesKnowTheCount(t *testing.T) {
	for _, l := range limitPerAlgorithm(100) {
		for _, early := range []int64{0, 3} {
			w := New(Options{Seed: 1, Nodes: 3, Limits: []Limit{l}, Epoch: 1_699_999_200 * Second, Joins: true, FirstNodeReady: true})
			w.DiscoverAll(Millisecond)
			w.runUntilReady(t)
			w.Take(0, Request{Key: 0, N: 60})
			w.Take(1, Request{Key: 0, N: 25})
			w.Take(2, Request{Key: 0, N: 10})
			_ = w.Run(300 * Millisecond)
			w.crash(2)
			w.restart(2)
			if early > 0 && !w.Take(2, Request{Key: 0, N: early}) {
				t.Errorf("algorithm %d: a take on the joining node was denied, want it allowed", l.Algorithm)
			}
			w.runUntilReady(t)
			if got := w.Peek(2, firstLimit, firstKey); got != 5-early {
				t.Errorf("algorithm %d: got %d left on the node that has just joined, want %d", l.Algorithm, got, 5-early)
			}
			if w.Take(2, Request{Key: 0, N: 6 - early}) || !w.Take(2, Request{Key: 0, N: 5 - early}) {
				t.Errorf("algorithm %d: want a take of %d allowed and a larger one denied, got a different decision", l.Algorithm, 5-early)
			}
			_ = w.Run(300 * Millisecond)
			checkAllRemaining(t, w, "afterwards", 0)
		}
	}
}

// Counts converge when a node joins through two donors that have never been connected, and whose clocks are
// seconds apart. It takes its time from one, which dies, and most counts from the other, whose windows are
// then far ahead or have long ended.
func TestDonorsWithDifferentClusterTimes(t *testing.T) {
	for i, skews := range [][]int64{{0, 3700 * Millisecond, 0}, {3700 * Millisecond, 0, 0}, {0, 3700 * Millisecond, 0}, {3700 * Millisecond, 0, 0}} {
		l := Limit{Name: "a", Events: 20, Per: Second, Keys: 20, Algorithm: []Algorithm{SlidingWindow, FixedWindow}[i/2]}
		w := New(Options{Seed: 1, Nodes: 3, Limits: []Limit{l}, Skews: skews, Joins: true, SnapshotStepKeys: 1, Ledger: gossip.Config{HoldTimeout: 100 * Millisecond}})
		w.crash(2)
		_ = w.Run(11 * Second) // until each becomes ready as a standalone node
		w.Drive(Load{PerSecond: 300}, 500*Millisecond)
		_ = w.Run(1700 * Millisecond)
		for host := range 2 {
			for k := range l.Keys {
				w.Peek(host, firstLimit, k) // advances the key to the current window
			}
		}
		w.restart(2)
		sawTransfer := false
		w.duringTransfer(2, func(n *Node) {
			sawTransfer = true
			for k := range l.Keys {
				w.Take(2, Request{Key: k, N: 1}) // in a window that may have ended on the receiver
			}
			w.crash(n.donor.host)
		})
		if _ = w.Run(2 * Second); !sawTransfer {
			t.Error("the state transfer finished in one step, want several")
		}
		if err := w.Converge(20 * Second); err != nil {
			t.Error(err)
		}
	}
}

// Two nodes restart, and for a while discover only each other. The first becomes ready by itself,
// and never receives the earlier usage that the others' logs have dropped. That loss is counted,
// even though the first is not the second's donor: its HOLDING frame is lost.
func TestMergingClustersCountLostUsage(t *testing.T) {
	w := New(Options{Seed: 1, Nodes: 4, Limits: rules[:1], Joins: true, FirstNodeReady: true})
	w.DiscoverAll(Millisecond)
	w.runUntilReady(t)
	w.Drive(Load{PerSecond: 20}, Second)
	_ = w.Run(12 * Second) // a node keeps its whole log for its first 10 s
	w.crash(2)
	w.crash(3)
	_ = w.Run(3 * Second)
	first, second := w.startNode(2, 0, nil), w.startNode(3, 0, nil)
	w.nodes[2], w.nodes[3] = first, second
	var firstFrame []byte
	w.opts.Mutant.Deliver = func(_ *World, from, to *Node, data []byte) []byte {
		if from == first && to == second {
			if firstFrame == nil {
				firstFrame = data
			}
			if readFrame(data).kind == holdingFrame {
				return firstFrame // a duplicate in place of the HOLDING frame
			}
		}
		return data
	}
	first.up(second, Millisecond)
	second.up(first, Millisecond)
	w.Take(3, Request{Key: 0, N: 1})
	for number := uint64(0); number == 0; number, _ = first.engine.Ledger().Number(second.id) {
		if err := w.Run(Millisecond); err != nil || w.now > 30*Second {
			t.Fatalf("the first node has applied no log record of the second, want one: %v", err)
		}
	}
	if err := w.Converge(10 * Second); err != nil {
		t.Error(err)
	}
	if w.Stats.Lost == 0 {
		t.Error("got no log records counted as lost, want some")
	}
}
