package main

import (
	"context"
	"slices"

	"github.com/go-redis/redis_rate/v10"
	"github.com/redis/go-redis/v9"
	"github.com/stint-go/stint"
	"github.com/stint-go/stint/bench/internal/process"
)

// redisRate is one redis-server that every node asks through redis_rate.
type redisRate struct {
	roster[*redis.Client]
	server *process.Server
	addr   string
}

func openRedis() (cluster, error) {
	s, addr, err := process.StartRedis()
	return &redisRate{server: s, addr: addr}, err
}

func (c *redisRate) ask(ctx context.Context, node int, l *stint.Limit, key string, n int) (*redis_rate.Result, error) {
	events := int(l.Events)
	return redis_rate.NewLimiter(c.all()[node]).AllowN(ctx, l.Name+" "+key, redis_rate.Limit{Rate: events, Burst: events, Period: l.Per}, n)
}

func (c *redisRate) take(ctx context.Context, node int, l *stint.Limit, key string) (bool, error) {
	r, err := c.ask(ctx, node, l, key, 1)
	return err == nil && r.Allowed > 0, err
}

func (c *redisRate) left(ctx context.Context, node int, l *stint.Limit, key string) (int64, error) {
	r, err := c.ask(ctx, node, l, key, 0)
	if err != nil {
		return 0, err
	}
	return int64(r.Remaining), nil
}

func (c *redisRate) grow(_ context.Context, size int) error {
	all := slices.Clone(c.all())
	defer func() { c.enter(all) }()
	for len(all) < size {
		all = append(all, redis.NewClient(&redis.Options{Addr: c.addr}))
	}
	return nil
}

// kill ends a node that asks. Redis goes on.
func (c *redisRate) kill(node int) { c.all()[node].Close() }

func (c *redisRate) pids() []int { return []int{c.server.PID()} }

func (c *redisRate) close() {
	for _, n := range c.all() {
		n.Close()
	}
	c.server.Kill()
}
