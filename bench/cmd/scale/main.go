// Command scale measures how Stint scales with node count, key count and sync interval, and how
// many updates a node can apply. It writes scale.csv and scale.txt, with results from a simulation
// over the real replication log, nodes on an in-memory network, processes on loopback, and the
// model below. It takes about three minutes, or seconds with -quick.
//
// # Cluster size
//
// The simulation has N nodes, a network delay τ of 1 ms, and K = 100 keys. Each key is limited to R = 100/s,
// and is requested at twice that rate on random nodes. The scenarios limit/r=R have five nodes and other
// rates. Traffic and heap are per node. results/nodes.svg shows the results.
//
// The batch interval g is max(2 ms, 0.5 ms × N), so replication lag and overshoot grow with the cluster. In
// return, a node's traffic stops growing at about ten nodes, even with every key at its limit. The model uses
// these estimates:
//
//   - A node sends (N−1) × min(1/g, KR/N) batches per second. The long-run average is below 2,000. Short runs
//     can exceed it, because idle links save up to three batches.
//   - An entry takes 12 bytes, and a batch about 80 more for all overhead.
//   - The overshoot is R(τ + g)(N−1)/N on average. The measured value is the worst over all keys and
//     intervals.
//
// # Key count
//
// The scenarios keys/k=K measure a standalone node, and results/keys.svg shows them. The heap includes the
// index and spare capacity. Fixed costs dominate at 1,000 keys.
//
// # Sync interval
//
// The interval applies only to keys far from their limit. In the scenarios interval/ms=T, three real nodes
// also receive 10,000 new keys per second. Each new key is sent once at any interval, so traffic is flat. A
// longer interval can save traffic only when keys repeat within it.
//
// # Replication ceiling
//
// An embedded node sends updates over plaintext loopback to a daemon with GOMAXPROCS=1. It cycles through a
// million token bucket keys, far from their limit, so each take is one update. MaxKeys is 1.25 million, which
// caps the log at 160 MB. The ceiling per core is the updates applied in 10 s, divided by all of the daemon's
// CPU time. Updates are applied under one lock, so more cores would not raise it.
//
// SIGSTOP and SIGCONT then hold the daemon to a fraction of a core, which needs Linux. This adds up to about
// 100 ms of lag, and probes are slowed so that the daemon stays a member. Each load lasts 4 to 21 s, or until
// the current batch is applied. The metric "alert" reports the condition of StintPeerLag; the alert itself
// fires only after three minutes.
//
// Beyond the ceiling, lag grows until the load drops well below it, because a backlog is applied whole, more
// slowly and with extra memory. Waiting updates for the same key merge, so with a fixed set of keys the lag
// levels off. For a small set, it stays below the alert's 2 s. A backlog that outgrows MaxLogBytes is
// dropped.
//
// The scenarios ceiling/quarter, half, near and beyond offer 0.25, 0.5, 0.75 and 2 times the throttled
// ceiling. The scenario ceiling/new-keys offers only new keys to a daemon that is at MaxKeys, which applies
// far fewer of them than the ceiling.
//
// Denied takes and limits in local mode send no updates. To send fewer, a service can route each caller to one
// replica and lengthen the sync interval. A key that is far from its limit then needs only one update per
// interval. It can also divide its callers among separate clusters, but more daemons in one cluster serve more
// requests only up to the ceiling.
package main

import (
	"fmt"
	"io"
	"time"

	"github.com/stint-go/stint/bench/internal/result"
)

func main() {
	result.Main(smoke, usual, large, func(p plan, progress io.Writer) []*result.Log {
		log := &result.Log{Suite: "scale"}
		p.measure(log, progress)
		return []*result.Log{log}
	})
}

// plan is what to measure.
type plan struct {
	rounds    int
	lasts     time.Duration // each load
	simulated []int         // nodes
	memnet    []int         // nodes
	processes []int         // nodes
	rates     []int64       // of the limit, events a second
	intervals []int         // ms
	keys      []int
	ceiling   ceiling
}

var (
	smoke = plan{
		rounds: 1, lasts: 500 * time.Millisecond, simulated: []int{2, 3}, memnet: []int{2}, processes: []int{2}, rates: []int64{50}, intervals: []int{20}, keys: []int{1000},
		ceiling: ceiling{keys: 10_000, rate: 20_000, tick: 20 * time.Millisecond},
	}
	usual = plan{
		rounds: 1, lasts: 2 * time.Second, simulated: []int{2, 3, 5, 10, 30, 60, 100}, memnet: []int{2, 3, 5, 10, 20}, processes: []int{2, 3, 5, 10, 20},
		rates: []int64{10, 100, 1000}, intervals: []int{20, 100, 500}, keys: []int{1e3, 1e4, 1e5, 1e6},
		ceiling: millionKeys,
	}
	large = plan{
		rounds: 3, lasts: 3 * time.Second, simulated: []int{2, 3, 5, 10, 20, 30, 60, 100, 300}, memnet: []int{2, 3, 5, 10, 20, 30, 50}, processes: []int{2, 3, 5, 10, 20, 30, 50},
		rates: []int64{10, 100, 1000, 10_000}, intervals: []int{10, 20, 50, 100, 200, 500, 1000}, keys: []int{1e3, 1e4, 1e5, 1e6, 1e7},
		ceiling: millionKeys,
	}
)

// measure notes everything; what fails is noted as well, and the rest goes on.
func (p plan) measure(log *result.Log, progress io.Writer) {
	for round := range p.rounds {
		say := func(what string) { fmt.Fprintf(progress, "round %d of %d: %s\n", round+1, p.rounds, what) }
		say("simulated nodes")
		for _, n := range p.simulated {
			simulate(log, fmt.Sprint("nodes/n=", n), n, 100, p.lasts, uint64(round+1))
		}
		for _, r := range p.rates {
			simulate(log, fmt.Sprint("limit/r=", r), 5, r, p.lasts, uint64(round+1))
		}
		say("many keys")
		for _, n := range p.keys {
			manyKeys(log, n)
		}
		say("in-process nodes")
		for _, n := range p.memnet {
			l := load{nodes: n, every: time.Millisecond, lasts: p.lasts}
			l.on(log, fmt.Sprint("nodes/n=", n), "memnet", openEmbedded(n, 100*time.Millisecond))
		}
		for _, ms := range p.intervals {
			l := load{nodes: 3, fresh: 10_000, every: time.Millisecond, lasts: p.lasts}
			l.on(log, fmt.Sprint("interval/ms=", ms), "memnet", openEmbedded(3, time.Duration(ms)*time.Millisecond))
		}
		say("replication ceiling")
		if err := p.ceiling.measure(log); err != nil {
			log.Fail("ceiling/core", "processes", err)
		}
		say("processes")
		for _, n := range p.processes {
			gap := max(2*time.Millisecond, time.Duration(n)*500*time.Microsecond) // so that there is always news to tell
			l := load{nodes: n, every: gap, lasts: p.lasts}
			l.on(log, fmt.Sprint("nodes/n=", n), "processes", openProcesses(n))
		}
	}
}
