package strict_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/internal/testkit/takertest"
	"github.com/stint-go/stint/strict"
)

// Many keys on a Redis Cluster, under every algorithm and two limits at once: each
// take is in one slot, all primaries have their share, and nothing stays for ever.
func TestClusterKeys(t *testing.T) {
	t.Parallel()
	c := redistest.StartCluster(t, false)
	store := openStore(t, c.URL(), "")
	const callers = 16
	keys := testkit.Size(300, 3000, 10_000)
	var failed atomic.Pointer[error]
	var all sync.WaitGroup
	for w := range callers {
		all.Go(func() {
			for i := w; i < keys; i += callers {
				if err := threeOfFive(store, i); err != nil {
					failed.Store(&err)
				}
			}
		})
	}
	all.Wait()
	if err := failed.Load(); err != nil {
		t.Fatal(*err)
	}
	for _, s := range c.Primaries {
		if n := s.NoKeyWithoutTTL(); n < keys/3 {
			t.Errorf("a primary has %d keys of some %d", n, 2*keys)
		}
	}
}

// threeOfFive takes 3 of a key's 5 and, in the same step, 1 under another limit; another 3
// are too many.
func threeOfFive(store *strict.Store, i int) error {
	ctx, cancel := context.WithTimeout(bg, 30*time.Second)
	defer cancel()
	a := takertest.Algorithms[i%len(takertest.Algorithms)]
	five := stint.Limit{Name: "five", Events: 5, Per: time.Hour, Algorithm: a, Mode: stint.Strict}
	key := fmt.Sprintf("user {%d} of many", i)
	asks := []stint.StoreAsk{{Limit: five, Key: key, N: 3}, {Limit: five.WithName("other"), Key: key, N: 1}}
	into := make([]stint.StoreAnswer, 2)
	if err := store.Decide(ctx, asks, into); err != nil || into[0].Remaining != 2 || into[1].Remaining != 4 {
		return fmt.Errorf("%s under %s: got %+v, %v", key, five, into, err)
	}
	d, err := store.Take(ctx, key, five, 3)
	if err != nil || d.OK || d.Remaining != 2 {
		return fmt.Errorf("%s under %s: got %+v, %v", key, five, d, err)
	}
	return nil
}

// loadRig is three nodes that take as long as it lasts: under a wide limit, and under a
// narrow one that is half used when it begins.
type loadRig struct {
	*testing.T
	nodes    []*stint.Node
	wide     stint.Limit
	narrow   stint.Limit
	wideHas  atomic.Int64
	narrowly atomic.Int64
	failed   atomic.Pointer[error]
	stop     chan struct{}
	all      sync.WaitGroup
}

// narrow is how many events the narrow limit has.
const narrow = 400

func newLoadRig(t *testing.T, url string) *loadRig {
	r := &loadRig{T: t, stop: make(chan struct{})}
	r.nodes = openThree(t, openStore(t, url, ""))
	r.wide = stint.PerDay(1_000_000_000).WithMode(stint.Strict).WithName("wide")
	r.narrow = stint.PerDay(narrow).WithMode(stint.Strict).WithAlgorithm(stint.SlidingLog).WithName("narrow")
	for range narrow / 2 {
		r.take(0, r.narrow, &r.narrowly)
	}
	for i := range r.nodes {
		r.all.Go(func() { r.load(i) })
	}
	return r
}

// take takes one event for a key and counts it if allowed. A denial is not a failure.
func (r *loadRig) take(node int, l stint.Limit, had *atomic.Int64) {
	d, err := r.nodes[node].Take(bg, key, l, 1)
	if err != nil {
		r.failed.Store(&err)
	}
	if d.OK {
		had.Add(1)
	}
}

func (r *loadRig) load(node int) {
	tick := time.NewTicker(testkit.Size[time.Duration](20, 2, 2) * time.Millisecond)
	defer tick.Stop()
	for i := 0; ; i++ {
		select {
		case <-tick.C:
		case <-r.stop:
			return
		}
		r.take(node, r.wide, &r.wideHas)
		if i%10 == 0 {
			r.take(node, r.narrow, &r.narrowly)
		}
	}
}

// strictAgain waits until each node's takes are the store's.
func (r *loadRig) strictAgain(after string) {
	r.Helper()
	start := time.Now()
	for i, n := range r.nodes {
		testkit.Eventually(r.T, patience, fmt.Sprintf("node %d is strict after %s", i, after), func() bool {
			d, err := n.Take(bg, key, r.wide, 0)
			return err == nil && d.Source == stint.SourceStrict
		})
	}
	r.Logf("strict %v after %s; fell back for %d so far", time.Since(start).Round(time.Millisecond), after, r.fell("wide"))
}

// fell returns the number of events that a limit's fallback allowed.
func (r *loadRig) fell(limit string) (sum int64) {
	for _, n := range r.nodes {
		for _, l := range n.Stats().Limits {
			if l.Name == limit {
				sum += l.AllowedBy[stint.SourceFallback]
			}
		}
	}
	return sum
}

// end stops the load and compares the allowed events with the limits.
func (r *loadRig) end() {
	r.Helper()
	close(r.stop)
	r.all.Wait()
	if err := r.failed.Load(); err != nil {
		r.Errorf("a client got an error: %v", *err)
	}
	for i := 0; i < 2*narrow; i++ { // the rest of it
		r.take(i%len(r.nodes), r.narrow, &r.narrowly)
	}
	unknown := int64(0) // may have been charged in the store and again
	for _, n := range r.nodes {
		for _, failures := range n.Stats().Strict.Failures {
			unknown += failures
		}
	}
	got, most := r.narrowly.Load(), narrow+r.fell("narrow")
	if got > most || got < narrow-unknown {
		r.Errorf("%d admitted of %d, want %d to %d", got, narrow, narrow-unknown, most)
	}
	if r.wideHas.Load() == 0 {
		r.Error("no load: this shows nothing")
	}
	r.Logf("%d admitted of %d, %d by fall-back; %d failures", got, narrow, r.fell("narrow"), unknown)
}

// Under load, a slot migrates, a replica is promoted and a primary is killed. No caller gets an
// error, and only fallback decisions exceed the limit.
func TestClusterUnderLoad(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	c := redistest.StartCluster(t, true)
	r := newLoadRig(t, c.URL())
	slot := c.Slot(key)
	home := slot * 3 / 16384
	next := (home + 1) % 3
	c.Move(slot, c.Primaries[home], c.Primaries[next], func(int) { r.pause() })
	r.strictAgain("a slot moved")
	if got := c.Primaries[next].NoKeyWithoutTTL(); got == 0 {
		t.Error("the slot's new home has no keys")
	}
	c.Failover(next)
	r.strictAgain("a fail-over")
	c.Move(slot, c.Replicas[next], c.Primaries[home], nil)
	r.strictAgain("the slot moved back")
	c.Primaries[home].Kill()
	c.Promoted(home)
	r.strictAgain("the death of the primary")
	r.end()
	c.NoKeyWithoutTTL()
}

// Sentinels put a replica in the place of its primary, asked to and because it is dead.
func TestSentinelUnderLoad(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	s := redistest.StartSentinel(t)
	r := newLoadRig(t, s.URL())
	s.Primary.Kill()
	s.Promoted()
	r.strictAgain("the death of the primary")
	if got := s.Replica.NoKeyWithoutTTL(); got == 0 {
		t.Error("the new primary has no keys")
	}
	r.end()
}

// pause lets the load go on for a while.
func (r *loadRig) pause() {
	before := r.wideHas.Load()
	testkit.Eventually(r.T, patience, "the load goes on", func() bool { return r.wideHas.Load() > before+50 })
}
