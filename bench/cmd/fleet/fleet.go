package main

import (
	"context"
	"errors"
	"regexp"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stint-go/stint"
	"github.com/stint-go/stint/bench/internal/process"
	"github.com/stint-go/stint/strict"
)

// A fleet is a Redis server and each instance's own connections to it.
type fleet struct {
	server *process.Server
	admin  *redis.Client
	stores []*strict.Store
}

// startFleet returns a fleet that the caller must close, even after an error.
func startFleet(instances int) (*fleet, error) {
	f := new(fleet)
	server, addr, err := process.StartRedis()
	if err != nil {
		return f, err
	}
	f.server, f.admin = server, redis.NewClient(&redis.Options{Addr: addr})
	for range instances {
		s, err := strict.Open("redis://"+addr, nil)
		if err != nil {
			return f, err
		}
		f.stores = append(f.stores, s)
	}
	return f, nil
}

func (f *fleet) close() {
	for _, s := range f.stores {
		s.Close()
	}
	if f.server != nil {
		f.admin.Close()
		f.server.Kill()
	}
}

// withNodes runs use on new nodes and an empty Redis. It returns the calls that Redis has served,
// including those with which the nodes return their leases when they close.
func (f *fleet) withNodes(limit string, use func(limiters []*stint.Limiter) error) (calls int64, err error) {
	ctx := context.Background()
	l, err := stint.ParseLimit(limit)
	if err = errors.Join(err, f.admin.FlushAll(ctx).Err(), f.admin.ConfigResetStat(ctx).Err()); err != nil {
		return 0, err
	}
	var nodes []*stint.Node
	var limiters []*stint.Limiter
	for _, s := range f.stores {
		// The instances share their cores, so a slow call is no sign of an outage.
		n, openErr := stint.Open(stint.Config{Strict: s, StrictTimeout: 10 * time.Second, MaxKeys: zipfSize})
		if err = openErr; err != nil {
			break
		}
		nodes, limiters = append(nodes, n), append(limiters, n.Limiter(l.WithName("api")))
	}
	if err == nil {
		err = use(limiters)
	}
	for _, n := range nodes {
		err = errors.Join(err, n.Close(ctx))
	}
	calls, countErr := f.calls()
	return calls, errors.Join(err, countErr)
}

var callCounts = regexp.MustCompile(`cmdstat_(?:evalsha|eval|ping):calls=(\d+)`)

// calls returns the script calls and pings that Redis has counted.
func (f *fleet) calls() (sum int64, err error) {
	stats, err := f.admin.Info(context.Background(), "commandstats").Result()
	for _, match := range callCounts.FindAllStringSubmatch(stats, -1) {
		n, _ := strconv.ParseInt(match[1], 10, 64) // only digits
		sum += n
	}
	return sum, err
}

var errFallback = errors.New("a take was decided without Redis, by on_failure")

// take takes one event, and fails if Redis has.
func take(l *stint.Limiter, key string) (stint.Decision, error) {
	d, err := l.Take(context.Background(), key, 1)
	if d.Source == stint.SourceFallback {
		err = errFallback
	}
	return d, err
}
