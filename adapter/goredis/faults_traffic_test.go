package goredis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

const (
	faultTimeout  = 500 * time.Millisecond // StrictTimeout, with room for a loaded machine
	faultPatience = 30 * time.Second
	requestEvery  = 40 * time.Millisecond // in each service
	requestCost   = 4
	heldCost      = 6 // until the hold is settled at requestCost
	holdTime      = 100 * time.Millisecond
	holdTTL       = 3 * time.Second
	maxMissing    = 0.006 // of the tally, with gossip
)

// Key i is on primary i%3 of a cluster. The first three keys also get holds.
var trafficKeys = [...]string{"b", "c", "a", "f", "g", "d"}

// A service is three nodes with one kind of client, and the tally of what they have allowed.
type service struct {
	t       *testing.T
	witness *witness
	limit   stint.Limit
	gossip  bool
	nodes   []*stint.Node
	tally   [len(trafficKeys)]atomic.Int64

	// onlyFirstFails says that requests must not fall back without waiting for the other primaries.
	onlyFirstFails atomic.Bool
	// unanswered counts the events of refunds that got no reply. A node never repeats those, so Redis may keep them.
	unanswered [len(trafficKeys)]atomic.Int64

	mu sync.Mutex
	// openHolds has the most open holds that a node knew of when it sent a key's pending write. The write can add their
	// refunds back if those reach Redis first; see TestRefundThatCrossesAPendingWrite in package strict. It is a maximum
	// and not a sum, because a write raises Redis only to its own node's count.
	openHolds [len(trafficKeys)]int64
}

// A watchedStore notes the calls of one node that can leave Redis above the tally.
type watchedStore struct {
	*strict.Store
	of   *service
	node int
}

func (w watchedStore) Decide(ctx context.Context, asks []stint.StoreAsk, into []stint.StoreAnswer) error {
	s, ask := w.of, asks[0] // the traffic has no TakeAll
	if !s.gossip || ask.Sequence == 0 {
		return w.Store.Decide(ctx, asks, into)
	}
	holds := s.nodes[w.node].Held(ask.Key, s.limit) / heldCost
	err := w.Store.Decide(ctx, asks, into)
	if err == nil || outcomeUnknown(err) {
		key := slices.Index(trafficKeys[:], ask.Key)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.openHolds[key] = max(s.openHolds[key], holds)
	}
	return err
}

func (w watchedStore) Return(ctx context.Context, l stint.Limit, key string, n, mark int64) (int64, error) {
	refunded, err := w.Store.Return(ctx, l, key, n, mark)
	if outcomeUnknown(err) {
		w.of.unanswered[slices.Index(trafficKeys[:], key)].Add(n)
		w.of.t.Logf("%s: no reply to a refund of %d for key %s: %v", l.Name, n, key, err)
	}
	return refunded, err
}

// outcomeUnknown reports whether Redis may have run the call that failed with err.
func outcomeUnknown(err error) bool {
	failure, ok := errors.AsType[*stint.StoreError](err)
	return ok && failure.Unknown
}

// permittedExcess returns how far the refunds of a key may have left Redis above the tally.
func (s *service) permittedExcess(key int) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.unanswered[key].Load() + s.openHolds[key]*(heldCost-requestCost)
}

// traffic is a service for each client, with and without gossip, under steady load.
type traffic struct {
	services []*service
	stop     func()
}

// startTraffic starts the services. The test must not stop or pause the healthy servers.
func startTraffic(t *testing.T, e endpoint, healthy ...*redistest.Server) *traffic {
	tr, w := new(traffic), startWitness(t, healthy)
	for client, open := range bothClients {
		for layout, gossip := range map[string]bool{"gossip": true, "standalone": false} {
			s := &service{t: t, witness: w, gossip: gossip, limit: stint.Limit{
				Name: client + "-" + layout, Events: 1e6, Per: 3652 * 24 * time.Hour, Algorithm: stint.FixedWindow, Mode: stint.Strict,
			}}
			rig := nodetest.Rig{Net: memnet.New(testkit.Seed(t))}
			for i := range 3 {
				var cfg stint.Config
				if gossip {
					cfg = rig.Config(i)
				}
				cfg.Strict, cfg.StrictTimeout = watchedStore{open(t, e), s, i}, faultTimeout
				s.nodes = append(s.nodes, openNode(t, cfg))
			}
			tr.services = append(tr.services, s)
		}
	}
	tr.await("the node is ready", func(s *service, n *stint.Node) bool {
		return n.Ready(nodetest.Canceled()) == nil && s.usesRedis(n)
	})
	ctx, cancel := context.WithCancel(t.Context())
	var load sync.WaitGroup
	load.Go(func() { tr.each(func(s *service) { s.serve(ctx) }) })
	tr.stop = func() {
		cancel()
		load.Wait()
	}
	t.Cleanup(tr.stop)
	tr.flow()
	return tr
}

// flow lets the traffic continue for a while.
func (*traffic) flow() { time.Sleep(testkit.Size[time.Duration](1, 4, 10) * time.Second) }

func (tr *traffic) each(f func(*service)) {
	var all sync.WaitGroup
	for _, s := range tr.services {
		all.Go(func() { f(s) })
	}
	all.Wait()
}

// await waits until cond has held for each node.
func (tr *traffic) await(what string, cond func(*service, *stint.Node) bool) {
	tr.each(func(s *service) { s.await(faultPatience, what, cond) })
}

func (s *service) await(limit time.Duration, what string, cond func(*service, *stint.Node) bool) {
	var all sync.WaitGroup
	for _, n := range s.nodes {
		all.Go(func() {
			if !s.witness.poll(limit, func() bool { return cond(s, n) }) {
				s.t.Errorf("%s: not within %v: %s; problems: %+v", s.limit.Name, limit, what, n.Problems())
			}
		})
	}
	all.Wait()
}

// pollSlowly is testkit.Poll for a condition that is costly.
func pollSlowly(limit time.Duration, cond func() bool) bool {
	return testkit.Poll(limit, func() bool {
		ok := cond()
		if !ok {
			time.Sleep(100 * time.Millisecond)
		}
		return ok
	})
}

// serve starts requests at a steady rate until ctx ends.
func (s *service) serve(ctx context.Context) {
	var requests sync.WaitGroup
	defer requests.Wait()
	random := rand.New(rand.NewPCG(1, 1))
	for tick := time.Tick(requestEvery); ctx.Err() == nil; <-tick {
		n, key := s.nodes[random.IntN(len(s.nodes))], random.IntN(len(trafficKeys))
		if key < 3 && random.IntN(2) == 0 {
			requests.Go(func() { s.hold(n, key) })
		} else {
			requests.Go(func() { s.take(n, key) })
		}
	}
}

func (s *service) take(n *stint.Node, key int) stint.Source {
	start := time.Now()
	d := n.AllowN(trafficKeys[key], s.limit, requestCost)
	s.record(n, key, d, start)
	return d.Source
}

func (s *service) hold(n *stint.Node, key int) {
	ctx, start := context.Background(), time.Now()
	h, err := n.Hold(ctx, trafficKeys[key], s.limit, heldCost, holdTTL)
	if err == nil {
		s.record(n, key, h.Decision, start)
		time.Sleep(holdTime)
		err = h.Settle(ctx, requestCost)
	}
	if err != nil {
		s.t.Errorf("%s: %v", s.limit.Name, err)
	}
}

func (s *service) record(n *stint.Node, key int, d stint.Decision, start time.Time) {
	if !d.OK {
		s.t.Errorf("%s: got %+v far below the limit", s.limit.Name, d)
	}
	s.tally[key].Add(requestCost)
	healthy, took := s.onlyFirstFails.Load() && key%3 != 0, time.Since(start)
	gaveUp := d.Source != stint.SourceStrict && took < faultTimeout
	if healthy && gaveUp && !s.witness.excusesFallback() {
		stats := n.Stats().Strict
		s.t.Errorf("%s: a healthy shard's key fell back after %v; circuit open: %v, failures: %v", s.limit.Name, took, stats.Away, stats.Failures)
	}
}

// usesRedis reports whether every primary decides a take of n.
func (s *service) usesRedis(n *stint.Node) bool {
	return s.take(n, 0) == stint.SourceStrict && s.take(n, 1) == stint.SourceStrict && s.take(n, 2) == stint.SourceStrict
}

// checkRecovery checks that takes return to Redis, which has just become available.
func (tr *traffic) checkRecovery() {
	start := time.Now()
	tr.each(func(s *service) {
		s.await(3*time.Second, "takes return to Redis", (*service).usesRedis)
		s.t.Logf("%s: recovered in %v", s.limit.Name, time.Since(start).Round(time.Millisecond))
	})
}

// checkCounts ends the traffic and compares Redis with the tallies.
func (tr *traffic) checkCounts() {
	tr.flow()
	tr.stop()
	tr.await("the store works and has all pending writes", func(_ *service, n *stint.Node) bool {
		return n.Stats().Strict.Owed == 0 && !lists(n, stint.ProblemStore)
	})
	tr.each(func(s *service) {
		var result string
		var ok bool
		// A hold whose reply or settlement was lost must expire, and its key is restored after that.
		pollSlowly(holdTTL+7*time.Second, func() bool {
			tally, excess, missing, err := s.compare()
			reported := slices.ContainsFunc(s.nodes, func(n *stint.Node) bool { return lists(n, stint.ProblemLoss) })
			result = fmt.Sprintf("%s: tally %d, excess %d, missing %d, loss reported: %v, error: %v", s.limit.Name, tally, excess, missing, reported, err)
			if s.gossip {
				ok = float64(missing) <= maxMissing*float64(tally)
			} else {
				ok = missing == 0 || reported
			}
			ok = ok && excess == 0 && err == nil
			return ok
		})
		s.t.Log(result)
		if !ok {
			s.t.Errorf("%s: the counts are wrong", s.limit.Name)
		}
	})
}

// compare sums the differences key by key, so that they cannot cancel out. It leaves out each key's permitted excess.
func (s *service) compare() (tally, excess, missing int64, err error) {
	for i, key := range trafficKeys {
		u, err := s.nodes[0].Usage(s.t.Context(), key, s.limit)
		if err != nil {
			return 0, 0, 0, err
		}
		want := s.tally[i].Load()
		tally += want
		excess += max(u.Used-want-s.permittedExcess(i), 0)
		missing += max(want-u.Used, 0)
	}
	return tally, excess, missing, nil
}
