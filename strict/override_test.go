package strict_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/internal/testkit/takertest"
	"github.com/stint-go/stint/strict"
)

// overrideRig is one node on Redis in fake time. It is also the node's client, which can fail.
type overrideRig struct {
	*testing.T
	virtualClient
	down atomic.Bool
	n    *stint.Node
	l    *stint.Limiter
}

func (r *overrideRig) Eval(ctx context.Context, script string, keys, args []string) (string, error) {
	if r.down.Load() {
		return "", errors.New("LOADING the dataset")
	}
	return r.virtualClient.Eval(ctx, script, keys, args)
}

func (r *overrideRig) set(rate stint.Limit) {
	r.Helper()
	noError(r.T, r.l.SetOverride(bg, key, rate, time.Time{}))
}

func (r *overrideRig) take(n int64, ok bool, source stint.Source) stint.Decision {
	r.Helper()
	d, err := r.l.Take(bg, key, n)
	if err != nil || d.OK != ok || d.Source != source {
		r.Fatalf("take of %d: got %+v, %v, want OK = %v from %v", n, d, err, ok, source)
	}
	return d
}

// stored asks Redis directly, because the node would restore a lost record.
func (r *overrideRig) stored(remaining int64) {
	r.Helper()
	if d, err := r.store(r.T, "").Take(bg, key, r.l.LimitFor(key), 0); err != nil || d.Remaining != remaining {
		r.Fatalf("Redis has %+v, %v, want %d remaining", d, err, remaining)
	}
}

func TestOverrides(t *testing.T) {
	server := redistest.Start(t)
	one := func(name string, base stint.Limit, f func(r *overrideRig)) {
		t.Run(name, func(t *testing.T) {
			server.Ask("FLUSHALL")
			testkit.Bubble(t, func(t *testing.T) {
				r := &overrideRig{T: t, virtualClient: virtualClient{server.Addr(), true}}
				s, err := strict.New(r, nil)
				noError(t, err)
				cfg := stint.Config{Strict: s}
				if strings.HasPrefix(name, "near with gossip") {
					cfg.Bind, cfg.Transport = ":7946", memnet.New(1).Host("10.0.0.1")
				}
				r.n = openNode(t, cfg)
				r.l = r.n.Limiter(base.WithName("api").WithMode(stint.Strict))
				f(r)
			})
		})
	}
	each := func(name string, base stint.Limit, f func(r *overrideRig)) {
		for _, a := range takertest.Algorithms {
			one(name+"/"+a.String(), base.WithAlgorithm(a), f)
		}
	}
	const redis, memory, fallback = stint.SourceStrict, stint.SourceShared, stint.SourceFallback

	each("keeps usage", stint.PerDay(10), func(r *overrideRig) {
		r.take(7, true, redis)
		r.set(stint.PerDay(100))
		r.stored(93)
		r.take(94, false, redis)
		into := make([]stint.Decision, 2)
		ok, err := r.n.TakeAll(bg, []stint.Take{{Limiter: r.l, Key: key, N: 20}, {Limiter: r.l, Key: "other"}}, into)
		if !ok || into[0].Remaining != 73 || into[1].Remaining != 9 {
			r.Fatalf("TakeAll: got %+v, %v, want 73 and 9 remaining", into, err)
		}
		_, err = r.l.Return(bg, key, 19)
		noError(r.T, err)
		noError(r.T, r.l.RemoveOverride(bg, key))
		r.stored(2)
	})
	each("extends the TTL", stint.PerSecond(10), func(r *overrideRig) {
		r.take(7, true, redis)
		r.set(stint.PerDay(100))
		time.Sleep(10 * time.Second)
		r.stored(93)
		noError(r.T, r.l.Unban(bg, key))
		time.Sleep(10 * time.Second)
		r.stored(93)
	})
	each("set in an outage", stint.PerSecond(10), func(r *overrideRig) {
		r.take(7, true, redis)
		r.down.Store(true)
		r.set(stint.PerDay(100))
		time.Sleep(5 * time.Second)
		r.down.Store(false)
		time.Sleep(5 * time.Second)
		r.stored(93)
	})
	each("expires while idle", stint.PerSecond(10), func(r *overrideRig) {
		noError(r.T, r.l.SetOverride(bg, key, stint.PerDay(100), time.Now().Add(2*time.Second)))
		r.take(20, true, redis)
		time.Sleep(10 * time.Second)
		r.take(10, true, redis)
	})
	each("temporary ends while idle", stint.PerSecond(10), func(r *overrideRig) {
		r.set(stint.PerDay(100))
		noError(r.T, r.l.SetTemporaryOverride(bg, key, stint.PerMinute(200), time.Now().Add(100*time.Millisecond)))
		r.take(60, true, redis)
		time.Sleep(3 * time.Minute)
		r.stored(40)
	})
	each("temporary ends in an outage", stint.PerSecond(10).WithOnFailure(stint.FailLocal), func(r *overrideRig) {
		r.down.Store(true)
		r.set(stint.PerDay(100))
		noError(r.T, r.l.SetTemporaryOverride(bg, key, stint.PerDay(200), time.Now().Add(5*time.Second)))
		r.take(60, true, fallback)
		time.Sleep(10 * time.Second)
		r.take(41, false, fallback)
		r.take(10, true, fallback)
		r.down.Store(false)
		time.Sleep(10 * time.Second)
		r.stored(30)
	})
	each("holds and charges", stint.PerSecond(10), func(r *overrideRig) {
		before, err := r.l.Hold(bg, key, 8, time.Hour)
		noError(r.T, err)
		r.set(stint.PerDay(100))
		after, err := r.l.Hold(bg, key, 50, time.Hour)
		noError(r.T, err)
		_, err = r.l.Charge(bg, key, 25)
		noError(r.T, errors.Join(err, after.Settle(bg, 30), before.Settle(bg, 5)))
		time.Sleep(10 * time.Second)
		r.stored(40)
	})
	each("near with leases", stint.PerSecond(10).WithNear(0.8), func(r *overrideRig) {
		r.take(1, true, redis)
		r.set(stint.PerDay(1000))
		for range 79 {
			r.l.Allow(key)
		}
		r.set(stint.PerDay(100))
		r.stored(20)
		r.take(21, false, redis)
	})
	each("near with gossip", stint.PerSecond(10).WithNear(0.8), func(r *overrideRig) {
		r.take(1, true, memory)
		r.set(stint.PerDay(100))
		r.take(79, true, memory)
		time.Sleep(5 * time.Second)
		r.stored(20)
		r.take(1, true, redis)
	})
	for _, policy := range []stint.Failure{stint.FailPeers, stint.FailLocal, stint.FailOpen} {
		each("on_failure="+policy.String(), stint.PerSecond(10).WithOnFailure(policy), func(r *overrideRig) {
			r.down.Store(true)
			r.take(7, true, fallback)
			r.set(stint.PerDay(100))
			time.Sleep(5 * time.Second)
			if d := r.take(50, true, fallback); d.Remaining != 43 {
				r.Errorf("got %+v, want 43 remaining", d)
			}
			r.take(101, false, fallback)
			r.down.Store(false)
			time.Sleep(10 * time.Second)
			r.stored(43)
		})
	}
	each("unlimited and blocked", stint.PerDay(10).WithOnFailure(stint.FailClosed), func(r *overrideRig) {
		r.take(7, true, redis)
		r.set(stint.Unlimited())
		reservation, err := r.l.Reserve(bg, key, 5)
		noError(r.T, err)
		reservation.Cancel()
		h, err := r.l.Hold(bg, key, 50, time.Hour)
		noError(r.T, err)
		_, err = r.l.Charge(bg, key, 25)
		noError(r.T, errors.Join(err, h.Settle(bg, 2)))
		r.down.Store(true)
		r.take(1000, true, memory)
		if ok, err := r.n.TakeAll(bg, []stint.Take{{Limiter: r.l, Key: key, N: 20}}, make([]stint.Decision, 1)); !ok {
			r.Errorf("TakeAll denied an unlimited key: %v", err)
		}
		r.set(stint.Blocked())
		r.take(1, false, memory)
		r.down.Store(false)
		noError(r.T, r.l.RemoveOverride(bg, key))
		r.stored(3)
	})
	monthly := stint.Limit{Events: 10, Calendar: stint.CalendarMonth}
	one("anchor", monthly.WithAnchor(3), func(r *overrideRig) { // fake time starts on 1 January
		r.take(7, true, redis)
		r.set(monthly.WithAnchor(17))
		if d := r.take(4, false, redis); d.Remaining != 3 || d.RetryAfter != 16*24*time.Hour {
			r.Errorf("got %+v, want 3 remaining for 16 days", d)
		}
	})
	one("concurrency", stint.Concurrent(1), func(r *overrideRig) {
		for i, step := range []struct {
			rate stint.Limit
			ok   bool
		}{{stint.Blocked(), false}, {stint.Concurrent(3), true}, {stint.Concurrent(3), false}, {stint.Unlimited(), true}} {
			r.set(step.rate)
			if h, err := r.l.Hold(bg, key, 2, time.Hour); err != nil || h.OK != step.ok {
				r.Errorf("step %d: got %+v, %v, want OK = %v", i, h, err, step.ok)
			}
		}
	})
}
