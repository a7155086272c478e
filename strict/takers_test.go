package strict_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/internal/testkit/takertest"
	"github.com/stint-go/stint/strict"
)

var bg = context.Background()

// openStore is a store on a server, closed with the test.
func openStore(t testing.TB, url, prefix string) *strict.Store {
	t.Helper()
	s, err := strict.Open(url, &strict.Options{Prefix: prefix})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// The Taker suite gives the same results on Redis as in memory: with a store alone, one node
// and three nodes. Every key that it leaves has a TTL.
func TestTakers(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	// Redis's clock has microsecond resolution
	inRedis := func(prefix string, open func(t *testing.T, s *strict.Store, r *takertest.Rig)) takertest.Factory {
		return func(t *testing.T, body func(*takertest.Rig)) {
			t.Parallel()
			r := &takertest.Rig{T: t, Mode: stint.Strict, Sync: func() {}, Grain: time.Microsecond, Runs: testkit.Size(2, 12, 12)}
			open(t, openStore(t, server.URL(), prefix), r)
			body(r)
		}
	}
	t.Run("store", func(t *testing.T) {
		testkit.Long(t)
		takertest.Run(t, inRedis("store", func(_ *testing.T, s *strict.Store, r *takertest.Rig) {
			r.Bare, r.Takers = true, []takertest.Taker{takertest.OfStore(s)}
		}), testkit.Sample(t, 1, 5, takertest.Algorithms)...)
	})
	t.Run("node", func(t *testing.T) {
		takertest.Run(t, inRedis("node", func(t *testing.T, s *strict.Store, r *takertest.Rig) {
			r.Takers = []takertest.Taker{takertest.OfNode(openNode(t, stint.Config{Strict: s}))}
		}))
	})
	t.Run("three", func(t *testing.T) { // the same three for all cases: to meet takes them a second
		testkit.Long(t)
		nodes := openThree(t, openStore(t, server.URL(), "three"))
		takertest.Run(t, func(t *testing.T, body func(*takertest.Rig)) {
			r := &takertest.Rig{T: t, Mode: stint.Strict, Sync: func() {}, Grain: time.Microsecond, Runs: testkit.Size(1, 4, 4)}
			for _, n := range nodes {
				r.Takers = append(r.Takers, takertest.OfNode(n))
			}
			r.Spread = func() { inStep(t, nodes) }
			body(r)
		}, testkit.Sample(t, 1, 2, []stint.Algorithm{stint.TokenBucket, stint.SlidingWindow})...)
	})
	if n := server.NoKeyWithoutTTL(); n < 100 {
		t.Errorf("the suite left %d keys: they are not on this server", n)
	}
}

// openNode opens a node that closes with the test and has time for the store, however
// busy the machine.
func openNode(t testing.TB, cfg stint.Config) *stint.Node {
	t.Helper()
	cfg.MaxKeys = 10_000
	if cfg.StrictTimeout == 0 {
		cfg.StrictTimeout = 20 * time.Second
	}
	n, err := stint.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		n.Close(ctx)
	})
	return n
}

// openThree opens three nodes that have met.
func openThree(t testing.TB, s stint.Store) (nodes []*stint.Node) {
	t.Helper()
	net := memnet.New(7)
	for i := range 3 {
		cfg := stint.Config{
			Strict: s, Name: fmt.Sprint("n", i), Bind: ":7946", Transport: net.Host(fmt.Sprintf("10.0.0.%d", i+1)), SyncInterval: 10 * time.Millisecond,
		}
		if i > 0 {
			cfg.Join = []string{"10.0.0.1:7946"}
		}
		nodes = append(nodes, openNode(t, cfg))
	}
	inStep(t, nodes)
	return nodes
}

// inStep waits until every node has received all updates from the others.
func inStep(t testing.TB, nodes []*stint.Node) {
	t.Helper()
	// What was just taken is in no log yet for as long as a sync interval, so one must
	// have passed.
	time.Sleep(15 * time.Millisecond)
	testkit.Eventually(t, patience, "every update is replicated", func() bool {
		met := true
		for _, n := range nodes {
			met = met && n.Stats().Nodes == len(nodes)
			for _, m := range n.Members() {
				met = met && (m.Self || m.State == "alive" && m.InSession && m.Backlog == 0 && m.Unacked == 0)
			}
		}
		return met
	})
}
