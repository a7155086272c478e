package strict_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

// Redis runs the scripts of a stall after their callers have fallen back, or given up.
func TestStallCountsEachTakeOnce(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, failure := range []stint.Failure{stint.FailPeers, stint.FailClosed} {
		r := redistest.Start(t)
		l := daily.WithOnFailure(failure)
		patient := openNode(t, stint.Config{Strict: openStore(t, r.URL(), "")})
		n := openNode(t, stint.Config{Strict: openStore(t, r.URL(), ""), StrictTimeout: 200 * time.Millisecond})
		patient.AllowN(key, l, 1000) // so that n's own count says nothing
		var allowed atomic.Int64
		take := func(ctx context.Context) stint.Source {
			d, _ := n.Take(ctx, key, l, 1)
			if d.OK {
				allowed.Add(1)
			}
			return d.Source
		}
		testkit.Eventually(t, patience, "the node uses Redis", func() bool { return take(bg) == stint.SourceStrict })

		r.Pause()
		var callers sync.WaitGroup
		for range 20 {
			callers.Go(func() { take(bg) })
		}
		impatient, cancel := context.WithTimeout(bg, 20*time.Millisecond)
		take(impatient)
		cancel()
		callers.Wait()
		r.Resume()

		testkit.Eventually(t, patience, "Redis counts exactly the allowed takes", func() bool {
			u, err := patient.Usage(bg, key, l)
			return err == nil && n.Stats().Strict.Owed == 0 && u.Used == 1000+allowed.Load()
		})
		if problems := n.Problems(); len(problems) > 0 {
			t.Errorf("%v: got %+v, want no problem", failure, problems)
		}
	}
}

func reportsLostReplies(n *stint.Node) bool {
	return slices.ContainsFunc(n.Problems(), func(p stint.Problem) bool {
		return p.Kind == stint.ProblemLoss && strings.Contains(p.Cause, "its responses were lost")
	})
}

// A node cannot tell a lost request from a lost reply, so it writes those events only up to its own count.
// That count lacks a take which Redis has counted and whose reply is still on its way.
func TestTakeCrossesLostRequest(t *testing.T) {
	const lost = 10
	for name, c := range map[string]struct {
		gossip            bool
		crossing, missing int64
	}{
		"no crossing":    {},
		"small crossing": {crossing: 3, missing: 3},
		"large crossing": {crossing: 30, missing: lost},
		"gossip":         {crossing: 3, gossip: true},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, quotas(1000, 0), func(f *virtualFleet) {
				var cfg stint.Config
				if c.gossip {
					f.member(0)
					cfg = f.memberConfig(1)
				}
				cfg.StrictTimeout = time.Second
				n, redis := f.openUnreliable(cfg)
				time.Sleep(3 * time.Second)
				f.take(n, 100)
				redis.loseRequest.Store(int64(1100 * time.Millisecond))
				f.take(n, lost)
				if c.crossing > 0 {
					redis.delayReply.Store(int64(900 * time.Millisecond))
					f.take(n, c.crossing)
				}
				time.Sleep(5 * time.Second)
				f.checkUsed(n, 100+lost+c.crossing-c.missing)
				if reportsLostReplies(n) == c.gossip {
					f.Errorf("got %+v, want a possible loss only without gossip", n.Problems())
				}
			})
		})
	}
}

// coldCache is a Client for a server, 10 ms away, that has no script yet.
type coldCache struct {
	*redistest.VirtualClient
	script  atomic.Pointer[string]
	uploads atomic.Int64
}

func (c *coldCache) EvalSha(ctx context.Context, _ string, keys, args []string) (string, error) {
	script := c.script.Load()
	time.Sleep(10 * time.Millisecond)
	if script == nil {
		return "", errors.New("NOSCRIPT No matching script")
	}
	return c.VirtualClient.Eval(ctx, *script, keys, args)
}

func (c *coldCache) Eval(ctx context.Context, script string, keys, args []string) (string, error) {
	c.uploads.Add(1)
	time.Sleep(10 * time.Millisecond)
	c.script.Store(&script)
	return c.VirtualClient.Eval(ctx, script, keys, args)
}

func TestParallelTakesUploadOnce(t *testing.T) {
	c := &coldCache{VirtualClient: redistest.Start(t).VirtualClient()}
	testkit.Bubble(t, func(t *testing.T) {
		s, _ := strict.New(c, nil)
		for failovers := range int64(2) {
			c.script.Store(nil)
			var callers sync.WaitGroup
			for i := range 100 {
				callers.Go(func() {
					time.Sleep(time.Duration(i) * 300 * time.Microsecond)
					ctx, cancel := context.WithTimeout(bg, 50*time.Millisecond)
					defer cancel()
					if d, err := s.Take(ctx, strings.Repeat("k", i), daily, 1); err != nil || !d.OK {
						t.Errorf("got %+v, %v", d, err)
					}
				})
			}
			callers.Wait()
			if got := c.uploads.Load(); got != failovers+1 {
				t.Fatalf("got %d uploads, want %d", got, failovers+1)
			}
		}
	})
}
