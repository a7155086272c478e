package strict_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/strict"
)

// These tests check that usage which reaches Redis late counts from when it happened: no longer, and no shorter.

var (
	bucketOf100  = stint.PerMinute(100)
	slidingOf100 = bucketOf100.WithAlgorithm(stint.SlidingWindow)
	logOf100     = bucketOf100.WithAlgorithm(stint.SlidingLog)
)

// meteredClient also fails its pings while it is down, and measures the calls for key.
type meteredClient struct {
	unreliable
	calls, bytes atomic.Int64
}

func (c *meteredClient) Ping(context.Context) error {
	if c.down.Load() {
		return syscall.ECONNREFUSED
	}
	return nil
}

func (c *meteredClient) Eval(ctx context.Context, script string, keys, args []string) (string, error) {
	if len(keys) > 0 && strings.Contains(keys[0], "{"+key+"}") {
		c.calls.Add(1)
		c.bytes.Add(int64(len(args[0])))
	}
	return c.unreliable.Eval(ctx, script, keys, args)
}

// A replicaSet is a fleet whose nodes can each lose Redis.
type replicaSet struct {
	*virtualFleet
	nodes   []*stint.Node
	clients []*meteredClient
}

const withGossip, withoutGossip = true, false

func withReplicas(t *testing.T, size int, gossip bool, l stint.Limit, test func(*replicaSet)) {
	withFleet(t, []stint.Limit{l}, func(f *virtualFleet) {
		r := &replicaSet{virtualFleet: f}
		for i := range size {
			time.Sleep(1370 * time.Millisecond) // so that the nodes' timers differ
			var cfg stint.Config
			if gossip {
				cfg = f.memberConfig(i)
			}
			c := &meteredClient{unreliable: unreliable{distant: distant{f.redis}}}
			cfg.Strict, _ = strict.New(c, nil)
			cfg.StrictTimeout, cfg.Logger = 50*time.Millisecond, slog.New(slog.DiscardHandler)
			n := openNode(f, cfg)
			n.Limiter(f.limit)
			r.nodes, r.clients = append(r.nodes, n), append(r.clients, c)
		}
		time.Sleep(3 * time.Second)
		test(r)
	})
}

func (r *replicaSet) setDown(down bool) {
	for _, c := range r.clients {
		c.down.Store(down)
	}
}

// reconnect ends an outage for one node after the other, and waits for each one's pending writes.
func (r *replicaSet) reconnect() {
	for _, c := range r.clients {
		c.down.Store(false)
		time.Sleep(time.Second)
	}
}

// send makes n takes on the nodes in turn, and returns how many were allowed.
func (r *replicaSet) send(n int, gap time.Duration) (allowed int) {
	for i := range n {
		if r.nodes[i%len(r.nodes)].Allow(key, r.limit).OK {
			allowed++
		}
		time.Sleep(gap)
	}
	return allowed
}

// sendValid makes a take at every gap for so long. All must be allowed.
func (r *replicaSet) sendValid(length, gap time.Duration) {
	r.Helper()
	n := int(length / gap)
	if allowed := r.send(n, gap); allowed != n {
		r.Errorf("%d of %d valid takes were denied", n-allowed, n)
	}
}

// checkStored reads the usage through a new node, which has nothing to restore.
func (r *replicaSet) checkStored(least, most int64) {
	r.Helper()
	if u, err := r.standalone().Usage(bg, key, r.limit); err != nil || u.Used < least || u.Used > most {
		r.Errorf("Redis counts %d (error %v), want %d to %d", u.Used, err, least, most)
	}
}

// Three nodes serve a steady caller through an outage. A take of 100 then overtakes the writes of two, and 30
// events refill before the check.
func TestBucketAfterAnOutage(t *testing.T) {
	for _, tt := range []struct {
		name        string
		gossip      bool
		before      int64 // events just before the outage
		outage, gap time.Duration
		least, most int64
	}{
		{"refilled events do not count", withoutGossip, 0, 30 * time.Second, 200 * time.Millisecond, 70, 70},
		{"nor with gossip", withGossip, 0, 30 * time.Second, 200 * time.Millisecond, 70, 70},
		{"nor after a short outage with gossip", withGossip, 0, 15 * time.Second, 200 * time.Millisecond, 70, 70},
		{"a short outage adds at most a tenth", withoutGossip, 0, 17 * time.Second, 100 * time.Millisecond, 70, 270},
		{"a slightly longer one adds nothing", withoutGossip, 0, 21 * time.Second, 100 * time.Millisecond, 70, 70},
		{"a short outage forgives nothing", withoutGossip, 1000, 17 * time.Second, 100 * time.Millisecond, 1060, 1060},
		{"nor does a long one with gossip", withGossip, 1000, 30 * time.Second, 100 * time.Millisecond, 1059, 1061},
	} {
		t.Run(tt.name, func(t *testing.T) {
			l := stint.Limit{Events: 2000, Per: 200 * time.Second} // a tenth refills in 20 s
			withReplicas(t, 3, tt.gossip, l, func(r *replicaSet) {
				r.take(r.nodes[0], tt.before)
				r.setDown(true)
				r.sendValid(tt.outage, tt.gap)
				r.clients[0].down.Store(false)
				time.Sleep(time.Second)
				r.take(r.nodes[0], 100)
				r.reconnect()
				r.checkStored(tt.least, tt.most)
			})
		})
	}
}

func TestBucketOfOneDisconnectedNode(t *testing.T) {
	withReplicas(t, 3, withGossip, bucketOf100, func(r *replicaSet) {
		r.clients[0].down.Store(true)
		r.sendValid(time.Minute, 1200*time.Millisecond)
		r.send(75, 0)
		r.reconnect()
		r.checkStored(69, 71)
	})
}

// The write of a single event overtakes that of a burst.
func TestBucketRefillsOnceInAnOutage(t *testing.T) {
	withReplicas(t, 2, withoutGossip, bucketOf100, func(r *replicaSet) {
		r.setDown(true)
		r.take(r.nodes[0], 1)
		r.take(r.nodes[1], 100)
		time.Sleep(28 * time.Second)
		r.reconnect()
		r.checkStored(50, 51)
	})
}

func TestOvertakenWriteKeepsAPartialRefill(t *testing.T) {
	withReplicas(t, 2, withoutGossip, stint.PerMinute(1), func(r *replicaSet) {
		r.setDown(true)
		r.take(r.nodes[0], 1)
		time.Sleep(61 * time.Second)
		r.take(r.nodes[1], 1)
		time.Sleep(50 * time.Second)
		r.clients[0].down.Store(false)
		time.Sleep(500 * time.Millisecond) // a full bucket's record lasts a second
		r.setDown(false)
		time.Sleep(9 * time.Second)
		r.checkStored(1, 1)
		time.Sleep(time.Second)
		r.take(r.nodes[0], 1)
	})
}

func TestCalendarQuotaKeepsALongOutage(t *testing.T) {
	testkit.Long(t)
	withReplicas(t, 3, withoutGossip, stint.Limit{Events: 1000, Calendar: stint.CalendarDay}, func(r *replicaSet) {
		r.take(r.nodes[0], 500)
		r.setDown(true)
		r.sendValid(3*time.Hour, time.Minute) // over a tenth of the day
		r.reconnect()
		r.checkStored(680, 680)
	})
}

func TestSlidingLimitsKeepTheirDates(t *testing.T) {
	for _, tt := range []struct {
		name         string
		nodes        int
		gossip, lose bool
		outage       time.Duration
	}{
		{"empty", 3, withGossip, true, 5 * time.Second},
		{"empty without gossip", 1, withoutGossip, true, 5 * time.Second},
		{"empty without a failure", 3, withGossip, true, 0},
		{"down", 3, withGossip, false, time.Minute},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if tt.gossip {
				testkit.Long(t)
			}
			for _, l := range []stint.Limit{slidingOf100, logOf100} {
				withReplicas(t, tt.nodes, tt.gossip, l, func(r *replicaSet) {
					const gap = 800 * time.Millisecond // 75 per minute
					r.sendValid(time.Minute, gap)
					r.setDown(tt.outage > 0)
					r.sendValid(tt.outage, gap)
					if tt.lose {
						r.lose()
					}
					r.setDown(false)
					r.sendValid(4*time.Second, gap)
					r.checkStored(65, 85) // a pending write's events can count an eighth of the period late
					r.sendValid(time.Minute, gap)
				})
			}
		})
	}
}

// Above 256 records, Redis and the table merge a log's records differently. If Redis expires some first, that
// looks like lost usage.
func TestLongLogCountsEventsOnce(t *testing.T) {
	testkit.Long(t)
	l := stint.Limit{Events: 500, Per: 20 * time.Minute, Algorithm: stint.SlidingLog}
	withReplicas(t, 1, withGossip, l, func(r *replicaSet) {
		time.Sleep(2 * time.Second) // so that Redis ends its first group over a second before the table does
		allowed := 0
		for start := time.Now(); time.Since(start) < 2*l.Per-time.Minute; {
			d := r.nodes[0].Allow(key, r.limit)
			if d.OK {
				allowed++
			}
			time.Sleep(max(d.RetryAfter, 20*time.Millisecond))
		}
		if allowed != 1000 {
			r.Errorf("two periods allowed %d takes, want 1000", allowed)
		}
	})
}

// One pending write has an early event and a late burst.
func TestLogStaysExactAfterAnOutage(t *testing.T) {
	for _, gossip := range []bool{withoutGossip, withGossip} {
		t.Run(fmt.Sprint("gossip=", gossip), func(t *testing.T) {
			withReplicas(t, 2, gossip, logOf100, func(r *replicaSet) {
				r.send(1, time.Second)
				r.setDown(true)
				r.send(1, 7*time.Second)
				r.take(r.nodes[0], 98)
				r.setDown(false)
				time.Sleep(54 * time.Second)
				if r.nodes[1].AllowN(key, r.limit, 3).OK {
					r.Error("the log allowed 101 events in 54 s")
				}
				time.Sleep(7 * time.Second)
				r.take(r.nodes[1], 100)
			})
		})
	}
}

func TestRestoreKeepsTheNewestEvents(t *testing.T) {
	withReplicas(t, 1, withoutGossip, logOf100, func(r *replicaSet) {
		r.nodes[0].Charge(bg, key, r.limit, 90)
		time.Sleep(50 * time.Second)
		r.nodes[0].Charge(bg, key, r.limit, 90)
		r.setDown(true)
		time.Sleep(2 * time.Second)
		r.lose()
		r.reconnect()
		r.send(1, 8*time.Second)
		if allowed := r.send(20, 0); allowed != 10 {
			r.Errorf("11 s after a charge of 90, %d takes were allowed, want 10", allowed)
		}
	})
}

// The restore has the first pending write, and must leave the later ones to follow.
func TestRestoreLeavesOutLaterWrites(t *testing.T) {
	withReplicas(t, 1, withoutGossip, logOf100, func(r *replicaSet) {
		r.send(10, time.Second)
		r.setDown(true)
		r.send(30, time.Second)
		r.lose()
		r.reconnect()
		r.checkStored(40, 40)
		time.Sleep(23500 * time.Millisecond)
		r.checkStored(35, 35)
	})
}

func TestTakesStaySmallAfterATimeout(t *testing.T) {
	for _, gossip := range []bool{withoutGossip, withGossip} {
		t.Run(fmt.Sprint("gossip=", gossip), func(t *testing.T) {
			withReplicas(t, 1, gossip, logOf100, func(r *replicaSet) {
				c := r.clients[0]
				r.send(40, time.Millisecond)
				c.delayReply.Store(int64(100 * time.Millisecond))
				if d := r.nodes[0].Allow(key, r.limit); d.Source == stint.SourceStrict {
					r.Fatalf("got %+v, want a timeout", d)
				}
				time.Sleep(5 * time.Second)

				c.calls.Store(0)
				c.bytes.Store(0)
				r.send(10, time.Millisecond)
				if calls, bytes := c.calls.Load(), c.bytes.Load(); calls != 10 || bytes > 750 {
					r.Errorf("10 takes sent %d calls and %d bytes, want 10 and at most 750", calls, bytes)
				}
			})
		})
	}
}
