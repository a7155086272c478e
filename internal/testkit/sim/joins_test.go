package sim

import (
	"iter"
	"testing"

	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/testkit"
)

// joiners returns a cluster whose first node has no seeds, and whose other nodes join it. No usage may be
// lost in it.
func joiners(seed uint64, nodes int, limits ...Limit) *World {
	return New(joinerOptions(seed, nodes, limits...))
}

func joinerOptions(seed uint64, nodes int, limits ...Limit) Options {
	o := Chaos(8*seed + 3) // a friendly one
	o.Nodes, o.Joins, o.Alone, o.CutKeys, o.Limits = nodes, true, true, 1, limits
	return o
}

func joinSeeds(t *testing.T) iter.Seq[uint64] { return seeds(t, testkit.Size(1, 5, 6)) }

// untilReady runs the world until no node is joining.
func (w *World) untilReady(t *testing.T) {
	t.Helper()
	for range 8000 {
		if _ = w.Run(Millisecond); w.err != nil || !w.anyJoins() {
			return
		}
	}
	t.Fatalf("seed %d: somebody still joins", w.opts.Seed)
}

func (w *World) anyJoins() bool {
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
	if err := w.Quiet(10 * Second); err != nil {
		t.Errorf("%v\nreplay it by: go test ./internal/testkit/sim -run '^%s$'", err, t.Name())
	}
}

// checkJoined is like checkConverged, and also checks that nothing was lost.
func (w *World) checkJoined(t *testing.T) {
	t.Helper()
	if w.checkConverged(t); w.Stats.Lost > 0 {
		t.Errorf("seed %d: %d log records were lost", w.opts.Seed, w.Stats.Lost)
	}
}

// Nodes join under load on every kind of limit, with holds, bans and refunds: one after another, two at a
// time, and all at once.
func TestJoinUnderLoad(t *testing.T) {
	testkit.Long(t)
	for seed := range joinSeeds(t) {
		for name, hosts := range map[string][]int{"one": {2}, "two at once": {1, 3}, "all but one": {0, 1, 2, 3}} {
			o := joinerOptions(seed, 5, rules[2*(seed%5):2*(seed%5)+7]...)
			o.Ledger.JoinTimeout = 10 * Second // 64 requests on a lossy network can take five seconds
			w := New(o)
			w.Meet(100 * Millisecond)
			w.untilReady(t)
			w.Drive(Load{PerSecond: 150, Most: 3, Verbs: 0.3}, 3*Second)
			_ = w.Run(500 * Millisecond)
			before := w.Stats.Reached[TakenOver]
			for i, host := range hosts {
				w.After(int64(i)*5*Millisecond, func() { w.crash(host) })
				w.After(300*Millisecond+int64(i)*5*Millisecond, func() { w.restart(host) })
			}
			if err := w.Run(3 * Second); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			w.checkJoined(t)
			if got := w.Stats.Reached[TakenOver] - before; got < 3*len(hosts) {
				t.Errorf("%s: %d answers of donors", name, got)
			}
			if len(hosts) > 1 && w.Stats.Reached[Together] == 0 {
				t.Errorf("%s: they joined one after another", name)
			}
		}
	}
}

// All nodes start together and take immediately. None is configured to be the first.
func TestAllJoinAtOnce(t *testing.T) {
	for seed := range joinSeeds(t) {
		o := joiners(seed, 5, rules[:4]...).opts
		o.Alone = false
		w := New(o)
		w.Meet(400 * Millisecond)
		w.Drive(Load{PerSecond: 200, Most: 3}, 2*Second)
		if err := w.Run(3 * Second); err != nil {
			t.Error(err)
		}
		w.checkJoined(t)
	}
}

// A node crashes or leaves partway through a state transfer: the donor, the joining node (which then
// returns) or a third node.
func TestJoinsCutShort(t *testing.T) {
	for seed := range joinSeeds(t) {
		for name, strike := range map[string]func(w *World, n *Node) int{
			"donor crashes": func(w *World, n *Node) int { w.crash(n.donor.host); return n.donor.host },
			"donor leaves": func(w *World, n *Node) int {
				w.leave(n.donor.host, 200*Millisecond)
				return n.donor.host
			},
			"newcomer crashes": func(w *World, n *Node) int { w.crash(n.host); return n.host },
			"a third crashes": func(w *World, n *Node) int {
				third := (n.donor.host + 1) % len(w.nodes)
				if third == n.host {
					third = (third + 1) % len(w.nodes)
				}
				w.crash(third)
				return third
			},
		} {
			w := joiners(seed, 4, rules[0], rules[7], rules[11], rules[13])
			w.Meet(100 * Millisecond)
			w.untilReady(t)
			w.Drive(Load{PerSecond: 60, Most: 2}, 4*Second)
			w.crash(2)
			w.After(300*Millisecond, func() { w.restart(2) })
			struck := false
			w.duringTransfer(2, func(n *Node) {
				host := strike(w, n)
				struck = true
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
				w.checkJoined(t)
			}
			if !struck {
				t.Errorf("%s: never came to it", name)
			}
		}
	}
}

// A node restarts when five events are left, under every algorithm. Once it is ready, it allows five.
// Before that it has no counts, so it may allow the whole limit, which becomes debt on all nodes.
func TestReadyNodesKnowTheCount(t *testing.T) {
	for _, l := range kinds(100) {
		for _, early := range []int64{0, 3} {
			w := New(Options{Seed: 1, Nodes: 3, Limits: []Limit{l}, Epoch: 1_699_999_200 * Second, Joins: true, Alone: true})
			w.Meet(Millisecond)
			w.untilReady(t)
			w.Take(0, Ask{0, 0, 60})
			w.Take(1, Ask{0, 0, 25})
			w.Take(2, Ask{0, 0, 10})
			_ = w.Run(300 * Millisecond)
			w.crash(2)
			w.restart(2)
			if early > 0 && !w.Take(2, Ask{0, 0, early}) {
				t.Errorf("algorithm %d: what is not ready does not decide", l.Algorithm)
			}
			w.untilReady(t)
			if got := w.Peek(2, 0, 0); got != 5-early {
				t.Errorf("algorithm %d: got %d left where it has just joined, want %d", l.Algorithm, got, 5-early)
			}
			if w.Take(2, Ask{0, 0, 6 - early}) || !w.Take(2, Ask{0, 0, 5 - early}) {
				t.Errorf("algorithm %d: not just %d were left", l.Algorithm, 5-early)
			}
			_ = w.Run(300 * Millisecond)
			everywhere(t, w, "afterwards", 0)
		}
	}
}

// Two nodes that have never been connected have clocks seconds apart. A joining node takes its time
// from one, which dies, and most counts from the other, whose windows are then far ahead or have
// long ended.
func TestDonorsOfTwoTimes(t *testing.T) {
	for i, skews := range [][]int64{{0, 3700 * Millisecond, 0}, {3700 * Millisecond, 0, 0}, {0, 3700 * Millisecond, 0}, {3700 * Millisecond, 0, 0}} {
		l := Limit{Name: "a", Events: 20, Per: Second, Keys: 20, Algorithm: []Algorithm{SlidingWindow, FixedWindow}[i/2]}
		w := New(Options{Seed: 1, Nodes: 3, Limits: []Limit{l}, Skews: skews, Joins: true, CutKeys: 1, Ledger: gossip.Config{HoldTimeout: 100 * Millisecond}})
		w.crash(2)
		_ = w.Run(11 * Second) // then each is ready by itself
		w.Drive(Load{PerSecond: 300}, 500*Millisecond)
		_ = w.Run(1700 * Millisecond)
		for host := range 2 {
			for k := range l.Keys {
				w.Peek(host, 0, k) // so that its rows are of now
			}
		}
		w.restart(2)
		half := false
		w.duringTransfer(2, func(n *Node) {
			half = true
			for k := range l.Keys {
				w.Take(2, Ask{0, k, 1}) // in a window that may be over where it is told
			}
			w.crash(n.donor.host)
		})
		if _ = w.Run(2 * Second); !half {
			t.Error("it had all chunks at once")
		}
		if err := w.Quiet(20 * Second); err != nil {
			t.Error(err)
		}
	}
}

// Two nodes restart, and for a while discover only each other. The first becomes ready by itself,
// and never receives the earlier usage that the others' logs have dropped. That loss is counted,
// even though the first is not the second's donor: its HOLDING frame is lost.
func TestTwoClustersMeet(t *testing.T) {
	w := New(Options{Seed: 1, Nodes: 4, Limits: rules[:1], Joins: true, Alone: true})
	w.Meet(Millisecond)
	w.untilReady(t)
	w.Drive(Load{PerSecond: 20}, Second)
	_ = w.Run(12 * Second) // logs are kept from birth for 10
	w.crash(2)
	w.crash(3)
	_ = w.Run(3 * Second)
	first, second := w.startNode(2, 0, nil), w.startNode(3, 0, nil)
	w.nodes[2], w.nodes[3] = first, second
	var hi []byte
	w.opts.Mutant.Deliver = func(_ *World, from, to *Node, data []byte) []byte {
		if from == first && to == second {
			if hi == nil {
				hi = data
			}
			if readFrame(data).kind == holdingFrame {
				return hi
			}
		}
		return data
	}
	first.up(second, Millisecond)
	second.up(first, Millisecond)
	w.Take(3, Ask{0, 0, 1})
	for number := uint64(0); number == 0; number, _ = first.engine.Ledger().Number(second.id) {
		if err := w.Run(Millisecond); err != nil || w.now > 30*Second {
			t.Fatalf("the first does not hear the second: %v", err)
		}
	}
	if err := w.Quiet(10 * Second); err != nil {
		t.Error(err)
	}
	if w.Stats.Lost == 0 {
		t.Error("nothing was counted as lost")
	}
}
