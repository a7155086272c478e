package owner_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// A node's own refund applies to its next take, although its replica still denies the key.
func TestRefundAppliesAtOnce(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes, ctx := r.Cluster(2), r.Context()
		keys := ownedKeys(r, nodes[1], 5)
		for _, limit := range logins() {
			l := nodes[0].Limiter(limit)
			l.AllowN(keys[0], 5)
			l.AllowN(keys[1], 5)
			reservation, _ := l.Reserve(ctx, keys[2], 5)
			hold, _ := l.Hold(ctx, keys[3], 5, time.Hour)
			l.Ban(ctx, keys[4], time.Hour)
			r.Sync()
			for i, refund := range []func(){
				func() { l.Return(ctx, keys[0], 5) },
				func() { l.Reset(ctx, keys[1]) },
				reservation.Cancel,
				func() { hold.Release(ctx) },
				func() { l.Unban(ctx, keys[4]) },
			} {
				before := l.Allow(keys[i])
				refund()
				if d := l.AllowN(keys[i], 5); before.OK || !d.OK || d.Source != stint.SourceOwner {
					r.Errorf("%s, refund %d: got %+v before and %+v after", limit, i, before, d)
				}
			}
			r.Sync()
			for _, key := range keys {
				r.CheckRemaining(0, key, limit, nodes...)
			}
			if bans := append(nodes[0].Bans(), nodes[1].Bans()...); len(bans) > 0 {
				r.Errorf("lifted bans remain: %v", bans)
			}
		}
	})
}

// A take that is retried after exactly RetryAfter is allowed, although the replica runs late.
func TestReplicaDoesNotOutlastOwner(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes := r.Cluster(2)
		key := ownedKeys(r, nodes[1], 1)[0]
		for _, a := range []stint.Algorithm{stint.TokenBucket, stint.SlidingLog} {
			l := nodes[0].Limiter(stint.PerSecond(1).WithAlgorithm(a).WithMode(stint.Owner))
			r.Sync()
			for i := range 5 {
				next := time.After(time.Second)
				if d := l.Allow(key); !d.OK {
					r.Errorf("%s, second %d: got %+v", a, i, d)
				}
				<-next
			}
		}
	})
}

// A delta dates all its events at the time of the last, so a replica's log frees them up to a batch late.
func TestReplicaOfALogAllowsItsFullRate(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes := r.Cluster(2)
		key := ownedKeys(r, nodes[1], 1)[0]
		l := nodes[0].Limiter(stint.PerSecond(100).WithAlgorithm(stint.SlidingLog).WithMode(stint.Owner))
		r.Sync()
		for i := range 300 {
			next := time.After(10 * time.Millisecond)
			if d := l.Allow(key); !d.OK {
				r.Fatalf("take %d: got %+v at exactly the limit's rate", i, d)
			}
			<-next
		}
	})
}

func TestTakeAllRefundsAcrossOwnersAndModes(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes := r.Cluster(3)
		first, second := ownedKeys(r, nodes[1], 1)[0], ownedKeys(r, nodes[2], 1)[0]
		for _, l := range logins() {
			local := l.WithName("local-" + l.Name).WithMode(stint.Local)
			takes := []stint.Take{{Limit: local, Key: "ann"}, {Limit: l, Key: first}, {Limit: l, Key: second}}
			for denied, take := range takes {
				// Exhaust one key after TakeAll has peeked at it.
				time.AfterFunc(time.Microsecond, func() { nodes[denied].AllowN(take.Key, take.Limit, 5) })
				into := make([]stint.Decision, len(takes))
				if ok, err := nodes[0].TakeAll(r.Context(), takes, into); ok || err != nil {
					r.Fatalf("%s: got %v, %v with take %d exhausted", l, ok, err, denied)
				}
				nodes[denied].Reset(r.Context(), take.Key, take.Limit)
				r.Sync()
				for i, take := range takes {
					if into[i].OK == (i == denied) {
						r.Errorf("%s: got %+v with take %d exhausted", l, into, denied)
					}
					r.CheckRemaining(5, take.Key, take.Limit, nodes...)
				}
			}
		}
	})
}

func TestFailurePoliciesApplyToEveryOperation(t *testing.T) {
	operations := map[string]func(context.Context, *stint.Node, string, stint.Limit) stint.Decision{
		"take": func(_ context.Context, n *stint.Node, key string, l stint.Limit) stint.Decision {
			return n.Allow(key, l)
		},
		"hold": func(ctx context.Context, n *stint.Node, key string, l stint.Limit) stint.Decision {
			h, _ := n.Hold(ctx, key, l, 1, time.Hour)
			return h.Decision
		},
		"reserve": func(ctx context.Context, n *stint.Node, key string, l stint.Limit) stint.Decision {
			r, _ := n.Reserve(ctx, key, l, 1)
			return r.Decision
		},
		"all": func(ctx context.Context, n *stint.Node, key string, l stint.Limit) stint.Decision {
			into := make([]stint.Decision, 1)
			n.TakeAll(ctx, []stint.Take{{Limit: l, Key: key}}, into)
			return into[0]
		},
	}
	// Before the failure, the owner takes 2 of 5 and the caller 1.
	for policy, want := range map[stint.Failure]int64{stint.FailPeers: 2, stint.FailLocal: 4, stint.FailOpen: 8, stint.FailClosed: 0} {
		for name, operation := range operations {
			nodetest.Run(t, func(r *nodetest.Rig) {
				nodes, l := r.Cluster(2), login.WithName("a").WithOnFailure(policy)
				key := ownedKeys(r, nodes[1], 1)[0]
				nodes[1].AllowN(key, l, 2)
				operation(r.Context(), nodes[0], key, l)
				r.Sync()
				r.Net.Split(nodetest.IP(1))
				var got int64
				for range 8 {
					if d := operation(r.Context(), nodes[0], key, l); d.OK && d.Source == stint.SourceFallback {
						got++
					}
				}
				if s := nodes[0].Stats().Limits[0]; got != want || s.AllowedBy[stint.SourceFallback] != want || s.Denied != 8-want {
					r.Errorf("%s, %s: allowed %d, want %d; stats %+v", policy, name, got, want, s)
				}
			})
		}
	}
}

func TestMissingSeedDelaysOnlyTheFirstTakes(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		n, start := r.Open(r.Config(1)), time.Now()
		if got := nodetest.CountAllowed(n, "ann", stint.PerHour(100).WithMode(stint.Owner), 200); got != 100 || time.Since(start) > time.Second/2 {
			r.Errorf("allowed %d in %v, want 100 within a few timeouts", got, time.Since(start))
		}
	})
}

func TestWaitSharesEveryAlgorithm(t *testing.T) {
	for _, a := range nodetest.Algorithms {
		for _, events := range testkit.Sample(t, 1, 2, []int64{2, 30}) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				nodes := r.Cluster(3)
				l := stint.Limit{Events: events, Per: time.Second / 4, Algorithm: a, Mode: stint.Owner}
				nodes[0].AllowN("ann", l, events)
				const periods = 30
				ctx, cancel := context.WithTimeout(r.Context(), periods*l.Per)
				defer cancel()
				counts := make([]int64, len(nodes))
				var wg sync.WaitGroup
				for i, n := range nodes {
					wg.Go(func() {
						for n.Wait(ctx, "ann", l, 1) == nil {
							counts[i]++
						}
					})
				}
				wg.Wait()
				share := periods * events / 3
				if slices.Min(counts) < share*8/10 || counts[0]+counts[1]+counts[2] > periods*events {
					r.Errorf("%s: got %v, want about %d each", l, counts, share)
				}
			})
		}
	}
}

func TestStateFileKeepsOwnerCounts(t *testing.T) {
	cfg := stint.Config{StateFile: filepath.Join(t.TempDir(), "state"), MaxKeys: nodetest.MaxKeys}
	nodetest.Run(t, func(r *nodetest.Rig) {
		n, l := r.Open(cfg), login.WithOnFailure(stint.FailLocal)
		n.AllowN("ann", l, 3)
		if err := n.Close(r.Context()); err != nil {
			r.Fatal(err)
		}
		if data, err := os.ReadFile(cfg.StateFile); err != nil || strings.Contains(string(data), "mode=owner") {
			r.Errorf("got %q, %v, want a file that older versions can parse", data, err)
		}
		r.CheckRemaining(2, "ann", l, r.Open(cfg))
	})
}

func TestLocalDecisionsNeedNoRequestOrAllocation(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes, ctx := r.Cluster(2), r.Context()
		own, other := ownedKeys(r, nodes[0], 1)[0], ownedKeys(r, nodes[1], 1)[0]
		l := nodes[0].Limiter(stint.Limit{Events: 1, Per: time.Minute, Burst: 100_000, Mode: stint.Owner})
		l.AllowN(other, 100_000)
		r.Sync()
		before := nodes[0].Stats().Owner.Forwarded
		for _, key := range []string{own, other} {
			allocs := testing.AllocsPerRun(100, func() {
				var into [2]stint.Decision
				ok, _ := nodes[0].TakeAll(ctx, []stint.Take{{Limiter: l, Key: own}, {Limiter: l, Key: key}}, into[:])
				if want := key == own; ok != want || l.Allow(key).OK != want {
					r.Fatalf("%s: want OK = %v", key, want)
				}
			})
			if allocs != 0 {
				r.Errorf("%s: %v allocations", key, allocs)
			}
		}
		if s := nodes[0].Stats().Owner; s.Forwarded != before || s.LocalDenials != 2*101 {
			r.Errorf("got %+v, want %d forwarded and 202 local denials", s, before)
		}
	})
}
