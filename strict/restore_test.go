package strict_test

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/internal/testkit/takertest"
	"github.com/stint-go/stint/strict"
)

// virtualFleet has nodes that share a real Redis in virtual time.
type virtualFleet struct {
	*testing.T
	redis *redistest.VirtualClient
	net   *memnet.Network
	limit stint.Limit
}

// distant is a Client whose calls take a millisecond.
type distant struct{ *redistest.VirtualClient }

func (c distant) Eval(ctx context.Context, script string, keys, args []string) (string, error) {
	time.Sleep(500 * time.Microsecond)
	defer time.Sleep(500 * time.Microsecond)
	return c.VirtualClient.Eval(ctx, script, keys, args)
}

func withFleet(t *testing.T, limits []stint.Limit, f func(*virtualFleet)) {
	redis := redistest.Start(t).VirtualClient()
	for _, l := range limits {
		t.Run(l.Algorithm.String(), func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				fleet := &virtualFleet{t, redis, memnet.New(1), l.WithMode(stint.Strict).WithName("quota")}
				t.Cleanup(func() { time.Sleep(time.Second) }) // for late calls
				fleet.lose()
				f(fleet)
			})
		})
	}
}

// quotas returns a limit of each algorithm that lasts through a test.
func quotas(events int64, near float64) (all []stint.Limit) {
	for _, a := range takertest.Algorithms {
		if a != stint.LeakyBucket {
			all = append(all, stint.Limit{Events: events, Per: 3652 * 24 * time.Hour, Algorithm: a, Near: near})
		}
	}
	return all
}

func (f *virtualFleet) lose() {
	if err := f.redis.Flush(); err != nil {
		f.Fatal(err)
	}
}

func (f *virtualFleet) open(cfg stint.Config) *stint.Node {
	cfg.Strict, _ = strict.New(distant{f.redis}, nil)
	return openNode(f, cfg)
}

func (f *virtualFleet) standalone() *stint.Node { return f.open(stint.Config{}) }

func (f *virtualFleet) memberConfig(i int) stint.Config {
	return stint.Config{Name: fmt.Sprint(i), Bind: ":7946", Join: []string{nodetest.IP(0) + ":7946"}, Transport: f.net.Host(nodetest.IP(i))}
}

func (f *virtualFleet) member(i int) *stint.Node {
	n := f.open(f.memberConfig(i))
	if err := n.Ready(bg); err != nil {
		f.Fatal(err)
	}
	return n
}

func (f *virtualFleet) take(n *stint.Node, events int64) {
	f.Helper()
	if d := n.AllowN(key, f.limit, events); !d.OK {
		f.Fatalf("got %+v, want %d events allowed", d, events)
	}
}

func (f *virtualFleet) reset(n *stint.Node) {
	f.Helper()
	if _, err := n.Reset(bg, key, f.limit); err != nil {
		f.Fatal(err)
	}
}

func (f *virtualFleet) checkUsed(n *stint.Node, want int64) {
	f.Helper()
	if u, err := n.Usage(bg, key, f.limit); err != nil || u.Used != want {
		f.Errorf("got %+v, %v, want %d used", u, err, want)
	}
}

// The first take after the loss is denied, by a node that has seen neither the usage nor a failure.
func TestExhaustedKeySurvivesLoss(t *testing.T) {
	withFleet(t, quotas(100, 0), func(f *virtualFleet) {
		f.take(f.member(0), 100)
		f.lose()
		n := f.member(1)
		time.Sleep(time.Second)
		if d := n.Allow(key, f.limit); d.OK || d.Source != stint.SourceStrict {
			f.Errorf("got %+v, want a denial by Redis", d)
		}
		f.checkUsed(f.standalone(), 100)
	})
}

func TestRestoreKeepsUnknownRefunds(t *testing.T) {
	testkit.Long(t)
	t.Run("reset outside the cluster", func(t *testing.T) {
		withFleet(t, quotas(100, 0), func(f *virtualFleet) {
			n := f.member(0)
			f.take(n, 90)
			f.reset(f.standalone())
			for taken := range int64(3) {
				time.Sleep(10 * time.Second)
				f.checkUsed(n, taken)
				f.take(n, 1)
			}
		})
	})
	t.Run("return during a partition", func(t *testing.T) {
		withFleet(t, quotas(100, 0), func(f *virtualFleet) {
			a, b := f.member(0), f.member(1)
			f.take(a, 90)
			time.Sleep(3 * time.Second)
			f.net.Split(nodetest.IP(1))
			if _, err := b.Return(bg, key, f.limit, 60); err != nil {
				f.Fatal(err)
			}
			for _, pause := range []time.Duration{0, 2 * time.Second, time.Minute} {
				time.Sleep(pause)
				f.checkUsed(a, 30)
			}
		})
	})
}

func TestLeasesOfOthersAreProvisional(t *testing.T) {
	withFleet(t, testkit.Sample(t, 1, 4, quotas(1000, 0.8)), func(f *virtualFleet) {
		var workers []*stint.Node
		for range 20 {
			workers = append(workers, f.standalone())
		}
		denials := 0
		for _, n := range workers {
			for range 40 {
				d := n.Allow(key, f.limit)
				for ; !d.OK; d = n.Allow(key, f.limit) {
					if denials++; d.RetryAfter > time.Second || denials > 10 {
						f.Fatalf("denial %d below the quota: got %+v, want a short wait", denials, d)
					}
					if u, _ := n.Usage(bg, key, f.limit); !u.Estimated {
						f.Errorf("got %+v, want an estimate", u)
					}
					time.Sleep(d.RetryAfter)
				}
			}
		}
		if denials == 0 {
			f.Error("no lease has caused a denial")
		}
		time.Sleep(2 * time.Second)
		f.take(workers[0], 200)
		time.Sleep(3 * time.Second)
		if d := workers[1].Allow(key, f.limit); d.OK || d.RetryAfter < time.Hour {
			f.Errorf("got %+v for a key that is exhausted, want its whole wait", d)
		}
	})
}

func TestReturnedLeaseKeepsOtherUsage(t *testing.T) {
	for name, clear := range map[string]func(f *virtualFleet){
		"reset":    func(f *virtualFleet) { f.reset(f.standalone()) },
		"eviction": (*virtualFleet).lose,
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, quotas(100_000, 0.8), func(f *virtualFleet) {
				holder, other := f.standalone(), f.standalone()
				for range 300 {
					f.take(holder, 1)
				}
				time.Sleep(10 * time.Millisecond)
				clear(f)
				for range 500 {
					f.take(other, 10)
				}
				time.Sleep(3 * time.Second)
				f.checkUsed(other, 5000)
			})
		})
	}
}

// The refunding node lacks the usage, so the other tables keep it.
func TestRestoreKeepsRefundOfUnreplicatedUsage(t *testing.T) {
	testkit.Long(t)
	for name, refund := range map[string]func(f *virtualFleet, n *stint.Node){
		"reset":  (*virtualFleet).reset,
		"return": func(f *virtualFleet, n *stint.Node) { n.Return(bg, key, f.limit, 90) },
		"reset, ban and unban": func(f *virtualFleet, n *stint.Node) {
			f.reset(n)
			n.Ban(bg, key, f.limit, time.Hour)
			n.Unban(bg, key, f.limit)
		},
		"reset in a ban that ends": func(f *virtualFleet, n *stint.Node) {
			n.Ban(bg, key, f.limit, time.Second)
			f.reset(n)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, testkit.Sample(t, 1, 4, quotas(1000, 0)), func(f *virtualFleet) {
				a, b := f.member(0), f.member(1)
				f.take(a, 50)
				time.Sleep(3 * time.Second)
				f.net.Split(nodetest.IP(1))
				f.take(a, 40)
				refund(f, b)
				f.net.Heal()
				for taken := range int64(3) {
					time.Sleep(10 * time.Second)
					f.checkUsed(a, taken)
					f.take(b, 1)
				}
			})
		})
	}
}

// Redis counts the take in one window, and its reply arrives in the next.
func TestTakeAtEndOfWindowCountsOnce(t *testing.T) {
	withFleet(t, []stint.Limit{stint.PerMinute(100).WithAlgorithm(stint.FixedWindow)}, func(f *virtualFleet) {
		n := f.member(0)
		end := time.Now().Truncate(time.Minute).Add(time.Minute)
		time.Sleep(time.Until(end.Add(-time.Second)))
		n.Allow("other", f.limit) // an idle node would first spend a round trip on its check for lost data
		time.Sleep(time.Until(end.Add(-700 * time.Microsecond)))
		f.take(n, 100)
		time.Sleep(20 * time.Second)
		f.checkUsed(n, 0)
	})
}

func TestWindowIsRestoredWhilePeerIsUnreachable(t *testing.T) {
	withFleet(t, []stint.Limit{stint.PerDay(100).WithAlgorithm(stint.FixedWindow)}, func(f *virtualFleet) {
		a, _ := f.member(0), f.member(1)
		f.take(a, 100)
		f.net.Split(nodetest.IP(1))
		time.Sleep(2 * time.Minute)
		f.lose()
		f.checkUsed(a, 100)
	})
}

// unreliable is a distant Client of one node.
type unreliable struct {
	distant
	down, loseReply atomic.Bool
	delayReply      atomic.Int64 // of the next call
	loseRequest     atomic.Int64 // the next call fails after this time, without reaching Redis
}

func (c *unreliable) Eval(ctx context.Context, script string, keys, args []string) (string, error) {
	if c.down.Load() {
		return "", syscall.ECONNREFUSED
	}
	if !strings.Contains(keys[0], key) {
		return c.distant.Eval(ctx, script, keys, args)
	}
	if after := c.loseRequest.Swap(0); after > 0 {
		time.Sleep(time.Duration(after))
		return "", io.EOF
	}
	text, err := c.distant.Eval(ctx, script, keys, args)
	if time.Sleep(time.Duration(c.delayReply.Swap(0))); c.loseReply.Swap(false) {
		return "", io.EOF
	}
	return text, err
}

func (f *virtualFleet) openUnreliable(cfg stint.Config) (*stint.Node, *unreliable) {
	c := &unreliable{distant: distant{f.redis}}
	cfg.Strict, _ = strict.New(c, nil)
	return openNode(f, cfg), c
}

func TestRefundOfRestoredPendingWrite(t *testing.T) {
	withFleet(t, quotas(1000, 0), func(f *virtualFleet) {
		b := f.member(0)
		a, redis := f.openUnreliable(f.memberConfig(1))
		time.Sleep(3 * time.Second)
		redis.down.Store(true)
		h, _ := a.Hold(bg, key, f.limit, 500, time.Minute)
		a.AllowN("other", f.limit, 100)
		time.Sleep(time.Second)
		f.take(b, 1)
		b.Allow("other", f.limit)
		time.Sleep(time.Second)
		h.Settle(bg, 10)
		a.Return(bg, "other", f.limit, 100)
		redis.down.Store(false)
		time.Sleep(5 * time.Second)
		f.checkUsed(a, 11)
		if u, err := a.Usage(bg, "other", f.limit); u.Used != 1 {
			f.Errorf("got %+v, %v after a return of the whole write, want 1 used", u, err)
		}
	})
}

func TestHoldWithLostReplyCountsOnce(t *testing.T) {
	withFleet(t, quotas(1000, 0), func(f *virtualFleet) {
		n, redis := f.openUnreliable(stint.Config{})
		f.take(f.standalone(), 500)
		redis.loseReply.Store(true)
		h, _ := n.Hold(bg, key, f.limit, 100, time.Minute)
		time.Sleep(time.Second)
		h.Settle(bg, 10)
		time.Sleep(2 * time.Minute)
		f.checkUsed(n, 510)
	})
}

// A process is frozen while it renews a lease.
func TestLateLeaseKeepsOtherUsage(t *testing.T) {
	for _, timeout := range []time.Duration{50 * time.Millisecond, time.Minute} {
		withFleet(t, quotas(100_000, 0.8)[:2], func(f *virtualFleet) {
			holder, redis := f.openUnreliable(stint.Config{StrictTimeout: timeout})
			for i := 0; i <= 3000 || redis.delayReply.Load() != 0; i++ {
				if i == 3000 {
					redis.delayReply.Store(int64(1500 * time.Millisecond))
				}
				f.take(holder, 1)
				time.Sleep(50 * time.Microsecond)
			}
			other := f.standalone()
			f.reset(other)
			f.take(other, 5000)
			time.Sleep(5 * time.Second)
			f.checkUsed(other, 5000)
		})
	}
}

// The replica lacks only writes that came after the last marker.
func TestFleetReportsFailover(t *testing.T) {
	t.Parallel()
	r := redistest.Start(t)
	s := openStore(t, r.URL(), "")
	s.DataLosses(bg)
	r.Do("SAVE")
	take, _ := s.Take(bg, key, daily, 1)
	r.Kill()
	r.Restart()
	testkit.Eventually(t, patience, "the loss is counted", func() bool {
		losses, err := s.DataLosses(bg)
		return take.OK && err == nil && losses == 1
	})
}

// The replica has a hold, but not its settlement.
func TestRestoreFollowsStaleHold(t *testing.T) {
	withFleet(t, quotas(1000, 0), func(f *virtualFleet) {
		n := f.member(0)
		f.take(n, 500)
		f.lose()
		f.standalone().Hold(bg, key, f.limit, 10, time.Second)
		time.Sleep(5 * time.Second)
		f.checkUsed(n, 500)
	})
}
