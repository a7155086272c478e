package main

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-redis/redis_rate/v10"
	"github.com/redis/go-redis/v9"
	"github.com/stint-go/stint"
	"github.com/stint-go/stint/bench/internal/result"
)

const (
	wide     = "1000000000/h" // never reached
	zipfSize = 100_000
)

var errDenied = errors.New("a take below the limit was denied")

// A workload returns one caller's sequence of keys.
type workload func(caller int) (next func() string)

func hotKey(int) func() string { return func() string { return "key" } }

func zipfKeys() workload {
	keys := make([]string, zipfSize)
	for i := range keys {
		keys[i] = "user" + strconv.Itoa(i)
	}
	return func(caller int) func() string {
		zipf := rand.NewZipf(rand.New(rand.NewPCG(1, uint64(caller))), 1.1, 1, zipfSize-1)
		return func() string { return keys[zipf.Uint64()] }
	}
}

// A decider takes one event on an instance, and reports whether it was allowed.
type decider func(instance int, key string) (bool, error)

// A peer sets up a limiter on every instance, passes it to use, and returns the calls to Redis.
type peer struct {
	name string
	with func(f *fleet, use func(decider) error) (calls int64, err error)
}

var (
	leases      = stintPeer("leases", wide+leased)
	plainStrict = stintPeer("strict", wide+" mode=strict")
	redisRate   = peer{"redis_rate", withRedisRate}
)

func stintPeer(name, limit string) peer {
	return peer{name, func(f *fleet, use func(decider) error) (int64, error) {
		return f.withNodes(limit, func(limiters []*stint.Limiter) error {
			return use(func(i int, key string) (bool, error) {
				d, err := take(limiters[i], key)
				return d.OK, err
			})
		})
	}}
}

func withRedisRate(f *fleet, use func(decider) error) (int64, error) {
	ctx := context.Background()
	limiters := make([]*redis_rate.Limiter, len(f.stores))
	for i := range limiters {
		c := redis.NewClient(&redis.Options{Addr: f.admin.Options().Addr, PoolSize: 1})
		defer c.Close()
		limiters[i] = redis_rate.NewLimiter(c)
	}
	err := errors.Join(f.admin.ConfigResetStat(ctx).Err(), use(func(i int, key string) (bool, error) {
		r, err := limiters[i].Allow(ctx, key, redis_rate.PerHour(1e9))
		return err == nil && r.Allowed > 0, err
	}))
	calls, countErr := f.calls()
	return calls, errors.Join(err, countErr)
}

// compare measures leases and another peer, which alternate in going first.
func (p plan) compare(f *fleet, scenario string, keys workload, other peer, results *result.Log) error {
	peers := [2]peer{leases, other}
	for round := range p.rounds {
		var rates [2]float64
		for _, i := range []int{round % 2, 1 - round%2} {
			var takes int64
			calls, err := peers[i].with(f, func(decide decider) (err error) {
				takes, rates[i], err = p.saturate(keys, decide)
				return err
			})
			if err != nil {
				return err
			}
			results.Note(scenario, peers[i].name, "rate", "1/s", rates[i])
			results.Note(scenario, peers[i].name, "calls", "%", 100*float64(calls)/float64(takes))
		}
		results.Note(scenario, leases.name, "ratio", "x", rates[0]/rates[1])
	}
	return nil
}

// saturate runs one caller per instance. It returns all their takes, and their rate after the warm-up.
func (p plan) saturate(keys workload, decide decider) (takes int64, rate float64, err error) {
	const turn = 64 // takes between yields; a caller that never blocks would starve the other instances
	var stop atomic.Bool
	var callers sync.WaitGroup
	errs := make([]error, p.instances)
	counts := make([]struct {
		atomic.Int64
		_ [56]byte // a cache line each
	}, p.instances)
	for i := range p.instances {
		callers.Go(func() {
			next := keys(i)
			for !stop.Load() {
				if ok, err := decide(i, next()); !ok || err != nil {
					errs[i] = cmp.Or(err, errDenied)
					return
				}
				if counts[i].Add(1)%turn == 0 {
					runtime.Gosched()
				}
			}
		})
	}
	sum := func() (n int64) {
		for i := range counts {
			n += counts[i].Load()
		}
		return n
	}
	time.Sleep(p.unpaced / 2)
	start, before := time.Now(), sum()
	time.Sleep(p.unpaced)
	stop.Store(true)
	callers.Wait()
	takes = sum()
	return takes, float64(takes-before) / time.Since(start).Seconds(), cmp.Or(errs...)
}

// timeTakes compares one caller's leased takes with takes in shared mode, on one instance.
func (p plan) timeTakes(f *fleet, results *result.Log) error {
	one := &fleet{admin: f.admin, stores: f.stores[:1]}
	for range p.rounds {
		var times [2]float64
		for i, c := range []struct{ peer, limit string }{{"leases", wide + leased}, {"shared", wide}} {
			_, err := one.withNodes(c.limit, func(limiters []*stint.Limiter) error {
				_, warmErr := takeFor(limiters[0], p.unpaced/10)
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				start := time.Now()
				takes, err := takeFor(limiters[0], p.unpaced/5)
				times[i] = float64(time.Since(start)) / takes
				runtime.ReadMemStats(&after)
				results.Note("take", c.peer, "time", "ns/op", times[i])
				results.Note("take", c.peer, "allocs", "allocs/op", float64(after.Mallocs-before.Mallocs)/takes)
				return cmp.Or(warmErr, err)
			})
			if err != nil {
				return err
			}
		}
		results.Note("take", "leases", "ratio", "x", times[0]/times[1])
	}
	return nil
}

func takeFor(l *stint.Limiter, length time.Duration) (takes float64, err error) {
	const batch = 1000
	for start := time.Now(); takes == 0 || time.Since(start) < length; takes += batch {
		for range batch {
			if !l.Allow("key").OK {
				return takes, errDenied
			}
		}
	}
	return takes, nil
}
