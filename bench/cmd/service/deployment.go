package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/go-redis/redis_rate/v10"
	"github.com/redis/go-redis/v9"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/bench/internal/process"
)

const (
	clusterSize  = 3
	flushTime    = 120 * time.Millisecond // outlasts the default sync interval
	ownerTimeout = 10 * time.Second       // the nodes share their cores
)

// A deployment is the replicas of one service, in this process.
type deployment struct {
	handlers []http.Handler
	nodes    []*stint.Node
	redis    *process.Server
	clients  []*redis.Client
	sent     int // requests so far
}

func (d *deployment) startStint(size int, service func(*stint.Node) (http.Handler, error)) error {
	for i := range size {
		var cfg stint.Config
		if size > 1 {
			cfg = stint.Config{Bind: "127.0.0.1:0", ClusterKeys: clusterKeys, StrictTimeout: ownerTimeout}
		}
		if i > 0 {
			cfg.Join = []string{d.nodes[0].Addr()}
		}
		node, err := stint.Open(cfg)
		if err != nil {
			return err
		}
		d.nodes = append(d.nodes, node)
		h, err := service(node)
		if err != nil {
			return err
		}
		d.handlers = append(d.handlers, h)
	}
	return d.awaitReplication()
}

func (d *deployment) startHTTPRate() error {
	for range clusterSize {
		d.handlers = append(d.handlers, httprateService())
	}
	return nil
}

func (d *deployment) startRedisRate() error {
	server, addr, err := process.StartRedis()
	if err != nil {
		return err
	}
	d.redis = server
	for range clusterSize {
		client := redis.NewClient(&redis.Options{Addr: addr})
		d.clients = append(d.clients, client)
		d.handlers = append(d.handlers, redisService(redis_rate.NewLimiter(client)))
	}
	return nil
}

func (d *deployment) close() {
	canceled, cancel := context.WithCancel(context.Background())
	cancel() // skips the graceful leave
	for _, node := range d.nodes {
		node.Close(canceled)
	}
	for _, client := range d.clients {
		client.Close()
	}
	if d.redis != nil {
		d.redis.Kill()
	}
}

// cpuTime returns the CPU time of this process and of Redis.
func (d *deployment) cpuTime() time.Duration {
	if d.redis != nil {
		return process.CPUTime(os.Getpid(), d.redis.PID())
	}
	return process.CPUTime(os.Getpid())
}

// awaitReplication returns once every node has all updates of the others.
func (d *deployment) awaitReplication() error {
	if len(d.nodes) < 2 {
		return nil
	}
	time.Sleep(flushTime)
	behind := func(n *stint.Node) bool { return statusOf(n).CurrentPeers < len(d.nodes)-1 }
	if err := process.Await(context.Background(), func() bool { return !slices.ContainsFunc(d.nodes, behind) }); err != nil {
		return fmt.Errorf("waiting for replication: %w", err)
	}
	return nil
}

// checkOwners returns an error if a failure policy decided a request, which saves its round trip.
func (d *deployment) checkOwners() error {
	for _, node := range d.nodes {
		owner := node.Stats().Owner
		if owner == nil {
			continue
		}
		for _, events := range owner.Fallbacks {
			if events > 0 {
				return fmt.Errorf("invalid measurement: %d decisions did not come from the owner", events)
			}
		}
	}
	return nil
}

// A status has the statistics of a node by which a measurement is checked.
type status struct {
	Keys, Overrides int
	CurrentPeers    int // that have acknowledged every update
}

func statusOf(node *stint.Node) status {
	stats := node.Stats()
	s := status{Keys: stats.Keys, Overrides: stats.Overrides}
	for _, m := range stats.Peers {
		if m.InSession && !m.Joining && m.Backlog == 0 {
			s.CurrentPeers++
		}
	}
	return s
}
