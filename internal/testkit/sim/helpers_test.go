package sim

import "testing"

// Many tests here have few assertions of their own, because the simulator's oracle checks the invariants in
// doc.go at every event. A World stops at the first violation and keeps it in w.err, which Run and Converge
// return.
//
// The central bucket is the reference: a single token bucket that receives the requests of all nodes. A key's
// centralAllowed is the events that this bucket has allowed, and its total is those that the cluster has.

// Indexes into World.nodes, Options.Limits and a limit's keys.
const (
	node0, node1, node2, node3    = 0, 1, 2, 3
	firstLimit, secondLimit       = 0, 1
	firstKey, secondKey, thirdKey = 0, 1, 2
)

const (
	minute = 60 * Second
	hour   = 60 * minute

	startOfHour     = 1_699_999_200 * Second // an Options.Epoch at which an hourly window begins
	timeToReplicate = 300 * Millisecond      // enough for an update to reach every peer on a reliable network
)

// What happens to the frames that World.partition blocks.
const framesWait, framesAreLost = true, false

// advance is like Run, but leaves a violated invariant in w.err for a later check.
func (w *World) advance(d int64) { _ = w.Run(d) }

// perSecond returns a token bucket limit with one key.
func perSecond(events, burst int64) Limit {
	return Limit{Name: "api", Events: events, Per: Second, Burst: burst, Keys: 1}
}

// limitPerAlgorithm returns an hourly limit for each algorithm.
func limitPerAlgorithm(events int64) (limits []Limit) {
	for a := TokenBucket; a <= SlidingLog; a++ {
		limits = append(limits, Limit{Name: "a", Events: events, Per: hour, Burst: events, Keys: 1, Algorithm: a})
	}
	return limits
}

// threeNodes returns three connected nodes with one limit, at the start of an hour.
func threeNodes(l Limit) *World {
	w := New(Options{Seed: 1, Nodes: 3, Limits: []Limit{l}, Epoch: startOfHour})
	w.DiscoverAll(Millisecond)
	w.advance(Second)
	return w
}

// checkAllRemaining checks the remaining events of the first key on every node.
func checkAllRemaining(t *testing.T, w *World, what string, want int64) {
	t.Helper()
	for host := range w.nodes {
		if got := w.Peek(host, firstLimit, firstKey); got != want {
			t.Errorf("%s: got %d left on node %d, want %d", what, got, host, want)
		}
	}
	if w.err != nil {
		t.Error(w.err)
	}
}

// fillerLimit is a second limit, whose keys make a state transfer take several chunks.
var fillerLimit = Limit{Name: "others", Events: 100, Per: hour, Burst: 100, Keys: 8}

// takeFillerKeys takes one event of each key of fillerLimit.
func (w *World) takeFillerKeys(host int) {
	for k := range fillerLimit.Keys {
		w.Take(host, Request{Limit: secondLimit, Key: k, N: 1})
	}
}

// runUntilReady runs the world until no node is joining.
func (w *World) runUntilReady(t *testing.T) {
	t.Helper()
	for range 8000 {
		if w.advance(Millisecond); w.err != nil || !w.anyJoining() {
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
