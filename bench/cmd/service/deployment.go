package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"time"

	"github.com/go-redis/redis_rate/v10"
	"github.com/redis/go-redis/v9"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/bench/internal/cluster"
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
	nodes    cluster.Nodes
	redis    *process.Server
	clients  []*redis.Client
	sent     int // requests so far
}

func (d *deployment) startStint() error {
	for range clusterSize {
		node, err := d.nodes.Add(stint.Config{Bind: "127.0.0.1:0", ClusterKeys: clusterKeys, StrictTimeout: ownerTimeout})
		if err != nil {
			return err
		}
		h, err := guideService(node)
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
	d.nodes.Kill()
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
	if err := d.nodes.Await(context.Background()); err != nil {
		return fmt.Errorf("waiting for replication: %w", err)
	}
	return nil
}

// checkOwners returns an error if a failure policy decided a request, which saves its round trip.
func (d *deployment) checkOwners() error {
	for _, node := range d.nodes {
		if n := cluster.StatusOf(node).Fallbacks; n > 0 {
			return fmt.Errorf("invalid measurement: %d decisions did not come from the owner", n)
		}
	}
	return nil
}
