package strict_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

// nearLimit returns a limit that nothing but Redis can allow.
func nearLimit(t *testing.T, name, text string) stint.Limit {
	l, err := stint.ParseLimit(text + " mode=strict near=0.8 on_failure=closed")
	if err != nil {
		t.Fatal(err)
	}
	return l.WithName(name)
}

// Instances that do not gossip allow exactly the limit. The period is ten years, so that nothing
// refills and no window ends on a slow machine.
func TestNearWithoutGossipIsExact(t *testing.T) {
	t.Parallel()
	store := openStore(t, redistest.Start(t).URL(), "")
	most := testkit.Size(200, 1000, 1000)
	nodes := make([]*stint.Node, testkit.Size(8, 40, 40))
	for i := range nodes {
		nodes[i] = openNode(t, stint.Config{Strict: store})
	}
	for _, a := range []stint.Algorithm{stint.TokenBucket, stint.FixedWindow} {
		for _, events := range []int{most, 10} {
			l := nearLimit(t, fmt.Sprint(a, "-", events), fmt.Sprintf("%d/87648h burst=%[1]d", events)).WithAlgorithm(a)
			allowed := 0
			// An expired lease is unavailable until it has gone back, which a slow machine can delay.
			for i, start := 0, time.Now(); i < 3*most || allowed < events && time.Since(start) < time.Minute; i++ {
				d, err := nodes[i%len(nodes)].Take(t.Context(), "ann", l, 1)
				if err != nil {
					t.Fatal(err)
				}
				if d.OK {
					allowed++
				}
			}
			if allowed != events {
				t.Errorf("%s: %d allowed, want %d", l, allowed, events)
			}
		}
	}
}

// A mortalStore returns no more leases once its instance is killed.
type mortalStore struct {
	*strict.Store
	killed    atomic.Bool
	abandoned *atomic.Int64
}

func (s *mortalStore) Return(ctx context.Context, l stint.Limit, key string, n, mark int64) (int64, error) {
	if s.killed.Load() {
		s.abandoned.Add(n)
		return 0, errors.New("killed")
	}
	return s.Store.Return(ctx, l, key, n, mark)
}

// Many instances overload fixed windows on three shards, and every fifth is killed with its leases.
// The test is not parallel, because its goroutines would starve the others.
func TestLeasesOnRedisClusterExceedNoWindow(t *testing.T) {
	testkit.Long(t)
	const keys, takes = 6, 25
	size, pools := testkit.Size(60, 1000, 1000), testkit.Size(3, 25, 25)
	c := redistest.StartCluster(t, false)
	limits := []stint.Limit{
		nearLimit(t, "long", fmt.Sprint(2*size, "/87648h algorithm=fixed-window")), nearLimit(t, "short", "200/s algorithm=fixed-window"),
	}
	type window struct {
		limit, key int
		number     int64
	}
	var (
		mu                sync.Mutex
		allowed           = map[window]int64{}
		leased, abandoned atomic.Int64
		callers           sync.WaitGroup
	)
	run := func(n *stint.Node, limit, key int) {
		l := limits[limit]
		for range takes {
			number := time.Now().UnixNano() / int64(l.Per)
			d := n.Allow(fmt.Sprint("user", key), l)
			// Either window may have counted a take that spans two, however slow the machine is.
			if !d.OK || time.Now().UnixNano()/int64(l.Per) != number {
				continue
			}
			if d.Source == stint.SourceShared {
				leased.Add(1)
			}
			mu.Lock()
			allowed[window{limit, key, number}]++
			mu.Unlock()
		}
	}
	// Instances share connections, which keeps the test within the usual limit of open files.
	for pool := range pools {
		shared := openStore(t, c.URL(), "")
		stores, nodes := make([]*mortalStore, size/pools), make([]*stint.Node, size/pools)
		for i := range nodes {
			stores[i] = &mortalStore{Store: shared, abandoned: &abandoned}
			nodes[i] = openNode(t, stint.Config{Strict: stores[i], SyncInterval: time.Second}) // fewer idle ticks
		}
		callers.Go(func() {
			for i, n := range nodes {
				for limit := range limits {
					run(n, limit, (pool+i)%keys)
				}
				if i%5 == 0 {
					stores[i].killed.Store(true)
					_ = n.Close(context.Background()) // stops its goroutines
				}
			}
		})
	}
	callers.Wait()
	for w, n := range allowed {
		if l := limits[w.limit]; n > l.Events {
			t.Errorf("%s: window %d of key %d allowed %d", l, w.number, w.key, n)
		}
	}
	if leased.Load() == 0 || abandoned.Load() == 0 {
		t.Error("want takes from leases, and leases that die with their instance")
	}
	for i, s := range c.Primaries {
		if s.NoKeyWithoutTTL() == 0 {
			t.Errorf("primary %d has no keys", i)
		}
	}
}
