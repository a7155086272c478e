package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/go-redis/redis_rate/v10"
	"github.com/redis/go-redis/v9"
	"github.com/stint-go/stint"
	"github.com/stint-go/stint/bench/internal/process"
	"github.com/stint-go/stint/strict"
)

// A system is one way to share a limit among nodes.
type system struct {
	name string
	// start returns a deployment that the caller must close, even after an error.
	start func(nodes int) (*deployment, error)
}

var (
	shared     = system{"shared", startShared}
	strictMode = system{"strict", startStrict}
	redisRate  = system{"redis_rate", startRedisRate}

	systems = []system{shared, strictMode, redisRate}
)

// A deployment is the running nodes of a system.
type deployment struct {
	limiter func(l stint.Limit) take
	servers []int // processes other than this one
	closers []func()
	runs    int
}

func (d *deployment) close() {
	for _, f := range slices.Backward(d.closers) {
		f()
	}
}

// measure returns the percentage of a core under a new limit, including the load generator.
func (d *deployment) measure(limit string, nodes int, length time.Duration) (float64, error) {
	l, err := stint.ParseLimit(limit)
	if err != nil {
		return 0, err
	}
	d.runs++
	return cpuShare(d.limiter(l.WithName(fmt.Sprint("run", d.runs))), nodes, length, d.servers...)
}

// settleTime is how long memberlist keeps gossiping about the last join.
const settleTime = 2 * time.Second

func startShared(nodes int) (*deployment, error) {
	d := new(deployment)
	var all []*stint.Node
	for range nodes {
		cfg := stint.Config{Bind: "127.0.0.1:0"}
		if len(all) > 0 {
			cfg.Join = []string{all[0].Addr()}
		}
		n, err := d.open(cfg)
		if err != nil {
			return d, err
		}
		all = append(all, n)
	}
	d.limiter = func(l stint.Limit) take { return takeOn(all, l) }
	err := process.Await(context.Background(), func() bool {
		return !slices.ContainsFunc(all, func(n *stint.Node) bool { return !replicates(n, nodes-1) })
	})
	time.Sleep(settleTime)
	return d, err
}

// replicates reports whether n is ready and has a session with the given number of peers.
func replicates(n *stint.Node, peers int) bool {
	s := n.Stats()
	return !s.Joining && len(s.Peers) == peers && !slices.ContainsFunc(s.Peers, func(m stint.Member) bool { return !m.InSession })
}

// startStrict starts nodes that do not gossip, each with its own connection to Redis.
func startStrict(nodes int) (*deployment, error) {
	d := new(deployment)
	addr, err := d.startRedis()
	if err != nil {
		return d, err
	}
	var all []*stint.Node
	for range nodes {
		store, err := strict.Open("redis://"+addr, nil)
		if err != nil {
			return d, err
		}
		d.closers = append(d.closers, func() { store.Close() })
		n, err := d.open(stint.Config{Strict: store, StrictTimeout: process.Patience})
		if err != nil {
			return d, err
		}
		all = append(all, n)
	}
	d.limiter = func(l stint.Limit) take { return takeOn(all, l.WithMode(stint.Strict)) }
	return d, nil
}

func startRedisRate(nodes int) (*deployment, error) {
	d := new(deployment)
	addr, err := d.startRedis()
	if err != nil {
		return d, err
	}
	var all []*redis_rate.Limiter
	for range nodes {
		client := redis.NewClient(&redis.Options{Addr: addr})
		d.closers = append(d.closers, func() { client.Close() })
		all = append(all, redis_rate.NewLimiter(client))
	}
	d.limiter = func(l stint.Limit) take {
		limit := redis_rate.Limit{Rate: int(l.Events), Burst: int(l.Events), Period: l.Per}
		return func(node int, key string) error {
			_, err := all[node].Allow(context.Background(), l.Name+key, limit)
			return err
		}
	}
	return d, nil
}

func (d *deployment) startRedis() (addr string, err error) {
	server, addr, err := process.StartRedis()
	if err == nil {
		d.servers, d.closers = append(d.servers, server.PID()), append(d.closers, server.Kill)
	}
	return addr, err
}

func (d *deployment) open(cfg stint.Config) (*stint.Node, error) {
	n, err := stint.Open(cfg)
	if err == nil {
		canceled, cancel := context.WithCancel(context.Background())
		cancel() // skips the graceful leave
		d.closers = append(d.closers, func() { n.Close(canceled) })
	}
	return n, err
}

var errFallback = errors.New("a take was decided without Redis, by on_failure")

func takeOn(nodes []*stint.Node, l stint.Limit) take {
	var limiters []*stint.Limiter
	for _, n := range nodes {
		limiters = append(limiters, n.Limiter(l))
	}
	return func(node int, key string) error {
		d, err := limiters[node].Take(context.Background(), key, 1)
		if d.Source == stint.SourceFallback {
			return errFallback
		}
		return err
	}
}
