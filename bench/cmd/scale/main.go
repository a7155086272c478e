// Command scale measures how Stint scales with node count, key count and sync interval, and how
// many updates a node can apply. It writes scale.csv and scale.txt, with results from a simulation
// over the real replication log, nodes on an in-memory network, processes on loopback, and the
// model in bench/README.md. It takes about three minutes, or seconds with -quick.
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
