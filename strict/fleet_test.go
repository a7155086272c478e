package strict_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/internal/testkit/takertest"
)

// Standalone nodes, each with its own connections to a Redis Cluster, enforce exact limits
// under simultaneous bursts.
func TestFleetOnRedisCluster(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	const keys = 20
	size := testkit.Size(8, 40, 200)
	events := int64(size * 3 / 8)
	c := redistest.StartCluster(t, false)
	nodes := make([]*stint.Node, size)
	for i := range nodes {
		nodes[i] = openNode(t, stint.Config{Strict: openStore(t, c.URL(), "")})
	}
	for k := range keys {
		// The period is long enough that nothing refills and no window ends during the test.
		l := stint.Limit{Events: events, Burst: events, Per: 3652 * 24 * time.Hour, Mode: stint.Strict}
		l.Algorithm = takertest.Algorithms[k%len(takertest.Algorithms)]
		var allowed atomic.Int64
		var wg sync.WaitGroup
		for _, n := range nodes {
			wg.Go(func() {
				d, err := n.Take(t.Context(), fmt.Sprint("user", k), l, 1)
				if err != nil || d.Source != stint.SourceStrict {
					t.Errorf("%s: got %+v, %v, want a decision by Redis", l, d, err)
				}
				if d.OK {
					allowed.Add(1)
				}
			})
		}
		wg.Wait()
		if got := allowed.Load(); got != events {
			t.Fatalf("%s: %d nodes allowed %d events, want %d", l, size, got, events)
		}
	}
	for i, s := range c.Primaries {
		if s.NoKeyWithoutTTL() == 0 {
			t.Errorf("primary %d has no keys", i)
		}
	}
}
