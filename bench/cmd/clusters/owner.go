package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/bench/internal/process"
	"github.com/stint-go/stint/bench/internal/result"
)

const ownerName = "stint-owner"

var (
	ownedWide   = wide.WithName("owned-wide").WithMode(stint.Owner)
	ownedScarce = scarce.WithName("owned-scarce").WithMode(stint.Owner)

	errFallback = errors.New("invalid measurement: the decision did not come from the owner")
)

// ownerProcesses measures the cost of owner mode. All callers use one embedded node, and the
// other nodes are daemons, so that a forwarded take crosses processes as a call to Redis does.
type ownerProcesses struct {
	daemons
	node          *stint.Node
	limiter       *stint.Limiter // of ownedWide
	local, remote []string       // keys, by whether node owns them
}

func startOwnerProcesses(ctx context.Context, size int) (*ownerProcesses, error) {
	c := &ownerProcesses{daemons: daemons{limits: []*stint.Limit{&wide, &scarce, &ownedWide, &ownedScarce}}}
	if err := c.start(ctx, size); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

func (c *ownerProcesses) start(ctx context.Context, size int) (err error) {
	if c.program, err = process.Tool("stint"); err != nil {
		return err
	}
	if err := c.grow(ctx, size-1); err != nil {
		return err
	}
	c.node, err = stint.Open(stint.Config{
		Bind: "127.0.0.1:0", Join: []string{c.seed}, StrictTimeout: forget, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return err
	}
	c.limiter = c.node.Limiter(ownedWide)
	if err := process.Await(ctx, func() bool { s := c.node.Stats(); return !s.Joining && inSession(s.Peers) == size-1 }); err != nil {
		return err
	}
	time.Sleep(afterwards) // for the handover
	for i := 0; min(len(c.local), len(c.remote)) < len(userKeys); i++ {
		if i == 10*size*len(userKeys) {
			return fmt.Errorf("the embedded node owns %d of %d keys", len(c.local), i)
		}
		key, before := fmt.Sprint("user-", i), c.requests()
		if _, err := c.take(ctx, 0, nil, key); err != nil {
			return err
		}
		if c.requests() == before {
			c.local = append(c.local, key)
		} else {
			c.remote = append(c.remote, key)
		}
	}
	c.local, c.remote = c.local[:len(userKeys)], c.remote[:len(userKeys)]
	return nil
}

func (c *ownerProcesses) requests() int64 { return c.node.Stats().Owner.Forwarded }

func (c *ownerProcesses) take(ctx context.Context, _ int, _ *stint.Limit, key string) (bool, error) {
	d, err := c.limiter.Take(ctx, key, 1)
	if err == nil && d.Source != stint.SourceOwner {
		err = errFallback
	}
	return d.OK, err
}

func (c *ownerProcesses) close() {
	if c.node != nil {
		c.node.Close(gone())
	}
	c.daemons.close()
}

// localCosts compares the takes that need no request with shared takes on the same node and
// keys. It alternates between the two in short passes and records the medians.
func (c *ownerProcesses) localCosts(log *result.Log, lasts time.Duration) {
	for _, s := range []struct {
		name          string
		shared, owned stint.Limit
		keys          []string
		allowed       bool
	}{
		{"at-owner", wide, ownedWide, c.local, true},
		{"denied-at-owner", scarce, ownedScarce, c.local, false},
		{"denied-elsewhere", scarce, ownedScarce, c.remote, false},
	} {
		shared, owned := c.node.Limiter(s.shared), c.node.Limiter(s.owned)
		wrong := 0
		pass := func(l *stint.Limiter) (nsPerTake float64) {
			start := time.Now()
			for _, key := range s.keys {
				if l.Allow(key).OK != s.allowed {
					wrong++
				}
			}
			return float64(time.Since(start)) / float64(len(s.keys))
		}
		for range scarce.Events {
			pass(shared)
			pass(owned)
		}
		time.Sleep(afterwards)
		wrong = 0
		requests := c.requests()
		var sharedTimes, ownedTimes, ratios, allocs []float64
		for start := time.Now(); len(ratios) == 0 || time.Since(start) < lasts; {
			a, b := pass(shared), pass(owned)
			sharedTimes, ownedTimes, ratios = append(sharedTimes, a), append(ownedTimes, b), append(ratios, b/a)
		}
		for range 21 { // the median excludes the passes that overlap a sync
			before := memStats().Mallocs
			pass(owned)
			allocs = append(allocs, float64(memStats().Mallocs-before)/float64(len(s.keys)))
		}
		if wrong > 0 {
			log.Fail(s.name, ownerName, fmt.Errorf("%d takes had the wrong result", wrong))
			continue
		}
		log.Note(s.name, "stint", "time", "ns/op", result.Median(sharedTimes))
		log.Note(s.name, ownerName, "time", "ns/op", result.Median(ownedTimes))
		log.Note(s.name, ownerName, "ratio", "x", result.Median(ratios))
		log.Note(s.name, ownerName, "allocs", "allocs/op", result.Median(allocs))
		log.Note(s.name, ownerName, "requests", "requests", float64(c.requests()-requests))
	}
}

func memStats() (m runtime.MemStats) {
	runtime.ReadMemStats(&m)
	return m
}

// compareHeap measures both modes. The first cluster stays open meanwhile, because memory that it
// freed late would be subtracted from the second's.
func compareHeap(ctx context.Context, log *result.Log, size, keys int) {
	shared, owner := &embedded{mode: stint.Shared}, &embedded{mode: stint.Owner}
	defer shared.close()
	defer owner.close()
	heapPerKey(ctx, log, "stint", shared, size, keys)
	heapPerKey(ctx, log, ownerName, owner, size, keys)
}

// heapPerKey records how much each node of the empty cluster c grows per key.
func heapPerKey(ctx context.Context, log *result.Log, peer string, c *embedded, size, keys int) {
	if err := c.grow(ctx, size); err != nil {
		log.Fail("memory", peer, err)
		return
	}
	heap := func() float64 {
		time.Sleep(2 * afterwards)
		runtime.GC()
		runtime.GC() // empties the pools
		return float64(memStats().HeapAlloc)
	}
	before := heap()
	const callers = 64
	var all sync.WaitGroup
	for first := range callers {
		all.Go(func() {
			for i := first; i < keys; i += callers {
				c.take(ctx, i%size, &scarce, fmt.Sprint("user-", i)) // refills slowly, so no key is swept
			}
		})
	}
	all.Wait()
	time.Sleep(10 * time.Second) // a new node keeps its whole replication log for this long
	grown, held := heap()-before, 0.0
	for _, n := range c.all() {
		held += float64(n.Stats().Keys)
	}
	log.Note("memory", peer, "heap", "B/key", grown/held)
}
