package main

import (
	"context"
	"fmt"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/arrivals"
)

// A scenario is a schedule of requests under one limit.
type scenario struct {
	name     string
	nodes    int
	limit    *stint.Limit
	keys     int // 0: one
	requests []request
	warmUp   time.Duration // earlier requests count as neither allowed nor denied
	even     bool          // all nodes get the same load, so their shares are compared

	// change, if not nil, alters the cluster during the run. The requests must match the change.
	change func(ctx context.Context, c cluster) error
}

type request struct {
	at   time.Duration
	node int
}

// evenly returns rate requests per second. node returns the node for request i, or a negative number
// to omit it.
func evenly(rate int, duration time.Duration, node func(i int, at time.Duration) int) (requests []request) {
	for i := range int(float64(rate) * duration.Seconds()) {
		at := time.Duration(i) * time.Second / time.Duration(rate)
		if n := node(i, at); n >= 0 {
			requests = append(requests, request{at, n})
		}
	}
	return requests
}

const (
	overload = 3000                   // requests per second, against limits of 1000/s
	warmUp   = 600 * time.Millisecond // long enough to use up their burst

	period    = 500 * time.Millisecond // of on-off traffic, which is on for a third of it
	hotPeriod = 400 * time.Millisecond // how long each node is the hot one
)

// The sizes of clusters. The smaller one also has the measurements of cost.
const fewNodes, manyNodes = 3, 5

// scenarios returns the scenarios for one of those sizes. Run them in order, because the last changes the cluster.
func scenarios(nodes int, duration time.Duration) []scenario {
	all := []scenario{scaleOut(fewNodes, manyNodes, 2*duration)}
	if nodes == manyNodes {
		all = loads(nodes, duration)
	}
	for i := range all {
		all[i].nodes = nodes
		all[i].name += fmt.Sprint("/n=", nodes)
	}
	return all
}

// loads returns the scenarios in which no node joins.
func loads(nodes int, duration time.Duration) []scenario {
	roundRobin := func(i int, _ time.Duration) int { return i % nodes }
	skewed := arrivals.Plan{Servers: nodes, Pattern: arrivals.Pattern{Skew: 0.9}}
	mostlyFirst := func(i int, _ time.Duration) int { return skewed.Server(i) }
	return []scenario{
		{name: "steady-even", even: true, limit: &steady, requests: evenly(overload, warmUp+duration, roundRobin), warmUp: warmUp},
		{name: "steady-skew", limit: &steady, requests: evenly(overload, warmUp+duration, mostlyFirst), warmUp: warmUp},
		{name: "burst", limit: &burstLimit, requests: simultaneous(nodes, int(burstLimit.Events))},
		{name: "on-off", limit: &steady, requests: evenly(2*overload, warmUp+duration, func(i int, at time.Duration) int {
			if at%period >= period/3 {
				return -1
			}
			return i % nodes
		})},
		{name: "hot-node-moves", limit: &steady, requests: evenly(overload, warmUp+duration, func(i int, at time.Duration) int {
			return (skewed.Server(i) + int(at/hotPeriod)) % nodes
		})},
		{name: "small-limit", limit: &small, keys: 50, requests: evenly(500, 2*duration, roundRobin)},
		nodeKilled(nodes, 2*duration),
	}
}

// simultaneous returns perNode requests for each node, all at time zero.
func simultaneous(nodes, perNode int) (requests []request) {
	for i := range nodes * perNode {
		requests = append(requests, request{0, i % nodes})
	}
	return requests
}

// scaleOut starts more nodes under load. They receive requests in the second half of the run.
func scaleOut(from, to int, duration time.Duration) scenario {
	return scenario{
		name: "scale-out", limit: &steady,
		requests: evenly(overload, duration, func(i int, at time.Duration) int {
			if at < duration/2 {
				return i % from
			}
			return i % to
		}),
		change: func(ctx context.Context, c cluster) error { return c.grow(ctx, to) },
	}
}

// nodeKilled kills the first node halfway through the run. Its requests then go to the other nodes.
func nodeKilled(nodes int, duration time.Duration) scenario {
	return scenario{
		name: "node-killed", limit: &steady,
		requests: evenly(overload, duration, func(i int, at time.Duration) int {
			if at < duration/2 {
				return i % nodes
			}
			return 1 + i%(nodes-1)
		}),
		change: func(ctx context.Context, c cluster) error {
			select {
			case <-time.After(duration / 2):
				c.kill(0)
			case <-ctx.Done():
			}
			return nil
		},
	}
}
