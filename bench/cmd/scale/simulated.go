package main

import (
	"time"

	"github.com/stint-go/stint/bench/internal/result"
	"github.com/stint-go/stint/internal/testkit/sim"
)

// simulate has a hundred keys, each asked for twice what it has, on so many nodes in virtual
// time.
func simulate(log *result.Log, scenario string, nodes int, rate int64, lasts time.Duration, seed uint64) {
	const peer = "simulated"
	g, err := sim.Scale(sim.ScaleOptions{
		Nodes: nodes, Keys: 100, Rate: rate, Demand: 2, Delay: sim.Millisecond,
		Lasts: int64(lasts) + 2*sim.Second, Seed: seed,
	})
	if err != nil {
		log.Fail(scenario, peer, err)
		return
	}
	log.Note(scenario, peer, "batches", "1/s", g.Batches)
	log.Note(scenario, peer, "sent", "kB/s", g.Bytes/1e3)
	log.Note(scenario, peer, "cpu", "%", 100*g.CPU)
	log.Note(scenario, peer, "heap", "kB", g.Heap/1e3)
	log.Note(scenario, peer, "lag", "ms", float64(g.Lag)/1e6)
	log.Note(scenario, peer, "excess", "events", float64(g.Excess))
	log.Note(scenario, peer, "admitted", "%", 100*g.Allowed)
	log.Note(scenario, peer, "settled", "ms", float64(g.Settled)/1e6)
	log.Note(scenario, "model", "batches", "1/s", g.ModelBatches)
	log.Note(scenario, "model", "sent", "kB/s", g.ModelBytes/1e3)
	log.Note(scenario, "model", "excess", "events", g.ModelExcess)
}
