package sim

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stint-go/stint/internal/testkit"
)

// runOverload offers a limit five times its rate for 20 s. It returns the events that each node allows.
// With even, requests arrive at equal intervals and round-robin, instead of at random.
func runOverload(o Options, even bool, prepare func(*World)) (*World, []int64, error) {
	o.Net.Delay = 250 * Microsecond
	w := New(o)
	w.DiscoverAll(Millisecond)
	if err := w.Run(2 * Second); err != nil {
		return w, nil, err
	}

	prepare(w)
	w.Drive(Load{PerSecond: 5 * float64(o.Limits[0].Events), Even: even}, 20*Second)
	err := w.Run(20 * Second)

	var allowed []int64
	for _, n := range w.nodes {
		allowed = append(allowed, n.book.allowed[firstKey])
	}
	return w, allowed, err
}

// checkShares checks that each node has allowed at least half of an equal share of a central bucket's events.
func checkShares(t *testing.T, w *World, allowed []int64, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	worst := float64(slices.Min(allowed)) * float64(len(allowed)) / float64(w.keys[0].centralAllowed) // 1 is an equal share
	t.Logf("worst share %.2f; total %d, central %d", worst, w.keys[0].total, w.keys[0].centralAllowed)
	if worst < 0.5 {
		t.Errorf("the nodes allowed %v, want each to have at least half of an equal share", allowed)
	}
}

// Under sustained overload no node starves, and the total is within 1% of a central bucket's. ppm is the
// clock drift, in parts per million.
func TestNoNodeStarvesUnderOverload(t *testing.T) {
	testkit.Long(t)
	for _, rate := range []int64{100, 1000} {
		for _, nodes := range []int{3, 5, 10} {
			for _, even := range []bool{false, true} {
				for _, ppm := range []int64{0, 100} {
					cheap := ppm > 0 && (nodes == 3 || nodes == 5 && rate == 100)
					cheapest := cheap && nodes == 3 && rate == 100
					if runsAtThisLevel := testkit.Size(cheapest, cheap, true); !runsAtThisLevel {
						continue
					}

					t.Run(fmt.Sprintf("rate=%d,nodes=%d,even=%v,ppm=%d", rate, nodes, even, ppm), func(t *testing.T) {
						o := Options{Nodes: nodes, Limits: []Limit{perSecond(rate, rate)}, DriftPPM: ppm, CheckFullBound: ppm == 0}
						w, allowed, err := runOverload(o, even, func(*World) {})
						checkShares(t, w, allowed, err)
						if k := w.keys[0]; 100*max(k.total-k.centralAllowed, k.centralAllowed-k.total) > k.centralAllowed {
							t.Errorf("allowed %d, want %d within 1%%", k.total, k.centralAllowed)
						}
					})
				}
			}
		}
	}
}

// No node starves even if its balance starts 50 events below its peers'. A partition can leave balances much
// further apart than network delay does.
func TestNodeWithLowerBalanceDoesNotStarve(t *testing.T) {
	const even = false
	w, allowed, err := runOverload(Options{Nodes: 3, Limits: []Limit{perSecond(100, 100)}}, even, func(w *World) {
		n, l := w.nodes[0], w.nodes[0].limits[0]
		n.table.Hold(l, l.Hash(w.keys[0].name), n.now(), 50) // directly in the table, so no peer learns of it
	})
	checkShares(t, w, allowed, err)
}
