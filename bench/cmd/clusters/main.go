// Command clusters compares Stint clusters with Gubernator, redis_rate and independent limiters,
// using real processes and loopback sockets. It takes about five minutes, or seconds with -quick.
// With -cost it measures only the cost, in about a minute.
// It needs redis-server, and Linux to measure traffic and CPU time.
//
// accuracy.csv records what each cluster allows under the same open-loop load:
//
//	admitted    takes allowed, as a percentage of those that one central bucket allows
//	share       takes allowed by the worst node, as a percentage of an equal share of that bucket
//	refused     takes denied while that bucket had capacity, on the same scale
//	excess      peak overshoot: events above burst + rate·t in any interval, or above a window's limit
//	bound       Stint's overshoot bound at that instant
//	beyond      events by which Stint exceeded the bound
//	unanswered  percentage of takes with no response; they count as denied
//	p99         latency from a take's scheduled time; a high value means the cluster fell behind
//
// cost.csv records the cost of an allowed decision with one caller, with 64 callers and at 2,000
// requests per second. CPU time covers all processes, including the load generator. Bytes cover
// all loopback traffic, including headers and the heartbeats of idle clusters. To exclude other
// programs' traffic, use a network namespace:
//
//	unshare -n sh -c 'ip link set lo up; go run ./cmd/clusters'
//
// The scenario one/n=3 has the median and p99 time of one caller's take on three nodes, and many/n=3 the takes
// per second of 64 callers. Embedded Stint makes a function call, and the other figures include round trips on
// loopback. The protocols differ: stint serve uses JSON over HTTP, Gubernator uses gRPC, and redis_rate uses
// the Redis protocol, each through its own client.
//
// The lag-far-from-limit and lag-near-limit scenarios measure the time for a take to reach all
// other nodes. Near the limit, that take is the first one under 2/h.
//
// The central bucket is computed from all takes in response order. bench/README.md describes the main
// scenarios, and scenario.go defines them all.
//
// Each node decides the takes of the scenario burst as fast as it can, so faster nodes allow more before the
// first gossip arrives.
//
// A cluster can allow the right total and still divide it very unevenly. In the scenario steady-even, every
// node gets the same load, and together they get three times the limit. A share of 0 means that one node
// denied all of its takes, which has happened in shared mode on ten nodes. Each of the two rounds lasts only
// one second, after 0.6 s of warm-up, so the shares vary widely. They do not show how the shares settle in a
// longer overload.
//
// Each limiter's file has its setup and caveats.
//
// For the latency and throughput of owner mode, all callers use one embedded node, and the other two nodes
// are separate processes. Two thirds of the 1,000 keys belong to those, or all of them for the peer
// stint-forwarded. A fallback fails the measurement. Accuracy, replication lag and heap use nodes in one
// process.
//
// Owner takes that need no request are compared with shared takes on the same node and keys. The scenario
// memory measures the heap of 100,000 keys in both modes, once the replication log has drained.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"time"

	"github.com/stint-go/stint/bench/internal/result"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	costOnly := flag.Bool("cost", false, "measure only the cost, and keep the saved accuracy results")
	result.Main(smoke, usual, large, func(p plan, progress io.Writer) []*result.Log {
		m := newMeasurement(progress)
		if p.costOnly = *costOnly; p.costOnly {
			p.sizes = p.sizes[:1]
		}
		p.measure(ctx, m)
		if ctx.Err() != nil {
			os.Exit(1) // do not save a partial run
		}
		if p.costOnly {
			return []*result.Log{m.cost}
		}
		return []*result.Log{m.accuracy, m.cost}
	})
}

// A plan sets the size of a run.
type plan struct {
	rounds int
	sizes  []int         // of clusters
	lasts  time.Duration // each steady scenario
	slice  time.Duration // each demand
	probes int           // takes whose replication lag is measured
	keys   int           // for the heap measurement

	costOnly bool
}

var (
	smoke = plan{rounds: 1, sizes: []int{3}, lasts: 200 * time.Millisecond, slice: 50 * time.Millisecond, probes: 1, keys: 1000}
	usual = plan{rounds: 2, sizes: []int{3, 5, 10}, lasts: time.Second, slice: 750 * time.Millisecond, probes: 5, keys: 100_000}
	large = plan{rounds: 8, sizes: []int{3, 5, 10}, lasts: 2 * time.Second, slice: time.Second, probes: 10, keys: 100_000}
)

type measurement struct {
	accuracy, cost *result.Log
	progress       io.Writer
}

func newMeasurement(progress io.Writer) *measurement {
	return &measurement{&result.Log{Suite: "accuracy"}, &result.Log{Suite: "cost"}, progress}
}

// measure runs every scenario. It records failures and continues.
func (p plan) measure(ctx context.Context, m *measurement) {
	compareHeap(ctx, m.cost, p.sizes[0], p.keys)
	for round := range p.rounds {
		for _, size := range p.sizes {
			fmt.Fprintf(m.progress, "round %d of %d, %d nodes\n", round+1, p.rounds, size)
			p.round(ctx, m, round, size)
		}
	}
}

// A runner is a contestant with its cluster.
type runner struct {
	contestant
	cluster
}

// round runs each scenario once on every contestant, starting with a different one each time.
func (p plan) round(ctx context.Context, m *measurement, round, size int) {
	var all []runner
	defer func() {
		for _, r := range all {
			r.close()
		}
	}()
	for _, who := range contestants {
		c, err := who.open()
		if err == nil {
			if err = c.grow(ctx, size); err != nil {
				c.close()
			}
		}
		if err != nil {
			p.fail(m, size, who.name, err)
			continue
		}
		all = append(all, runner{who, c})
	}
	turn := 0
	inTurn := func(do func(r runner)) {
		for i := range all {
			if ctx.Err() == nil {
				do(all[(i+turn+round)%len(all)])
			}
		}
		turn++
	}
	if size == p.sizes[0] {
		p.costs(ctx, m, size, inTurn)
	}
	if p.costOnly {
		return
	}
	for _, s := range scenarios(size, p.lasts) {
		if s.only == "" {
			s.judge(m.accuracy, "local-R/N", s.alone(1/float64(size)), nil)
			s.judge(m.accuracy, "local-R", s.alone(1), nil)
		}
		inTurn(func(r runner) { s.run(ctx, m.accuracy, r, fmt.Sprint(s.name, " ", round)) })
	}
}

// fail records a failure in every scenario of a contestant that did not start.
func (p plan) fail(m *measurement, size int, name string, err error) {
	for _, s := range scenarios(size, p.lasts) {
		if s.includes(name) {
			m.accuracy.Fail(s.name, name, err)
		}
	}
	if size == p.sizes[0] {
		for _, d := range demands {
			m.cost.Fail(fmt.Sprint(d.name, "/n=", size), name, err)
		}
	}
}

func (p plan) costs(ctx context.Context, m *measurement, size int, inTurn func(func(runner))) {
	owner, err := startOwnerProcesses(ctx, size)
	for _, d := range demands {
		inTurn(func(r runner) {
			switch {
			case r.name != ownerName:
				d.cost(ctx, m.cost, r.name, r.cluster, size, p.slice)
			case err != nil:
				m.cost.Fail(fmt.Sprint(d.name, "/n=", size), r.name, err)
			default:
				d.cost(ctx, m.cost, r.name, owner, size, p.slice)
				if d.name == "one" {
					demand{d.name, callers(1, owner.remote)}.cost(ctx, m.cost, "stint-forwarded", owner, size, p.slice)
				}
			}
		})
	}
	if err == nil {
		owner.localCosts(m.cost, p.slice/4)
		owner.close()
	}
	for i := range p.probes {
		key := fmt.Sprint("probe ", i)
		inTurn(func(r runner) {
			converge(ctx, m.cost, fmt.Sprint("lag-far-from-limit/n=", size), r.name, r.cluster, size, &plenty, key)
			converge(ctx, m.cost, fmt.Sprint("lag-near-limit/n=", size), r.name, r.cluster, size, &scarce, key)
		})
	}
}
