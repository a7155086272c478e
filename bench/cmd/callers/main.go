// Command callers compares strict mode with redis_rate in one process, whose callers take as fast as they can.
// It needs Linux and redis-server, and takes under a minute.
//
// Stint is a node without gossip that uses strict.Open, and redis_rate runs on go-redis with its default options.
// Both have their own Redis on loopback, and a token bucket that denies nothing. Each take has one of 10,000 keys,
// and a context that can be canceled, as that of an HTTP request can.
//
// # Scenarios
//
//   - "near" has 1, 16 or 200 parallel callers. CPU time is that of this process and of the limiter's Redis, per take.
//   - "distant" has 200 callers, and a relay in another process that delays each reply by 25 ms. That round trip allows
//     8,000 takes a second. go-redis has one call on each connection, so "redis_rate-pool" gets a connection per caller.
//
// In each round, the limiters take a short turn each, in rotating order. A ratio is computed in every round.
//
// # Checks and biases
//
//   - A denial, an error or a decision by the failure policy fails the suite.
//   - The node's timers also run during the turns of redis_rate, and count as its CPU time. They take under 1 % of a core.
//   - Busy callers keep the process's threads awake. A service at a steady rate pays more per take; see the suite socket.
package main

import (
	"fmt"
	"io"
	"time"

	"github.com/stint-go/stint/bench/internal/result"
)

type plan struct {
	rounds            int
	turn, distantTurn time.Duration
}

var (
	quick = plan{rounds: 1, turn: 20 * time.Millisecond, distantTurn: 100 * time.Millisecond}
	usual = plan{rounds: 21, turn: 150 * time.Millisecond, distantTurn: 250 * time.Millisecond}
	full  = plan{rounds: 101, turn: usual.turn, distantTurn: usual.distantTurn}
)

const (
	rival, pooledRival, stintPeer = "redis_rate", "redis_rate-pool", "strict"

	distance = 25 * time.Millisecond
)

// A scenario has the rival as its first peer.
type scenario struct {
	name    string
	callers int
	delay   time.Duration
	turn    time.Duration
	peers   []string
}

func main() {
	serveRelayIfChild()
	result.Main(quick, usual, full, plan.measure)
}

func (p plan) measure(progress io.Writer) []*result.Log {
	var scenarios []scenario
	for _, callers := range []int{1, 16, 200} {
		scenarios = append(scenarios, scenario{name: fmt.Sprint("near/callers=", callers), callers: callers, turn: p.turn, peers: []string{rival, stintPeer}})
	}
	scenarios = append(scenarios, scenario{
		name: "distant/callers=200", callers: 200, delay: distance, turn: p.distantTurn, peers: []string{rival, pooledRival, stintPeer},
	})

	log := &result.Log{Suite: "callers"}
	for _, s := range scenarios {
		fmt.Fprintln(progress, s.name)
		if err := s.run(log, p.rounds); err != nil {
			log.Fail(s.name, stintPeer, err)
		}
	}
	return []*result.Log{log}
}

func (s scenario) run(log *result.Log, rounds int) error {
	limiters := make([]limiter, len(s.peers))
	for i, peer := range s.peers {
		defer limiters[i].stop()
		if err := limiters[i].start(peer, s.callers, s.delay); err != nil {
			return fmt.Errorf("starting %s: %w", peer, err)
		}
		if _, err := limiters[i].turn(s.callers, 2*s.turn); err != nil { // opens the connections
			return fmt.Errorf("%s: %w", peer, err)
		}
	}

	for round := range rounds {
		costs := make([]cost, len(limiters))
		for position := range limiters {
			i := (round + position) % len(limiters)
			var err error
			if costs[i], err = limiters[i].turn(s.callers, s.turn); err != nil {
				return fmt.Errorf("%s: %w", s.peers[i], err)
			}
		}
		for i, peer := range s.peers {
			log.Note(s.name, peer, "rate", "takes/s", costs[i].rate)
			log.Note(s.name, peer, "cpu", "µs", costs[i].cpu)
			log.Note(s.name, peer, "rate-ratio", "x", costs[i].rate/costs[0].rate)
			log.Note(s.name, peer, "cpu-ratio", "x", costs[i].cpu/costs[0].cpu)
		}
	}
	return nil
}
