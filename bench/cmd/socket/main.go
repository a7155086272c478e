// Command socket measures the CPU time of an HTTP request to one of three replicas, with Stint's
// middleware, httprate, two constant headers and no limiter. It needs Linux and wrk, and takes about
// 90 seconds, or seconds with -quick. bench/README.md has the method.
package main

import (
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"os/exec"
	"time"

	"github.com/stint-go/stint/bench/internal/result"
)

// A plan is the number and length of the rounds. wrk runs for whole seconds.
type plan struct {
	warmUp int // rounds that outlast the 10 s for which a new node keeps its whole replication log
	rounds int
	length time.Duration // of one service's turn
}

var quick, usual, full = plan{0, 1, time.Second}, plan{3, 17, time.Second}, plan{2, 31, 2 * time.Second}

const scenario = "request"

// services are the variants of the handler; see [newService]. The first is the baseline of the ratios.
var services = []string{"none", "headers", "httprate", "stint"}

func main() {
	serveReplicaIfChild()
	if _, err := exec.LookPath("wrk"); err != nil {
		log.Fatalf("%v: install wrk", err)
	}
	result.Main(quick, usual, full, plan.measure)
}

func (p plan) measure(progress io.Writer) []*result.Log {
	results := &result.Log{Suite: "socket"}
	if err := p.compare(results); err != nil {
		fmt.Fprintln(progress, "failed:", err)
		results = &result.Log{Suite: results.Suite} // the earlier rounds would hide the failure in the tables
		for _, name := range services {
			results.Fail(scenario, name, err)
		}
	}
	return []*result.Log{results}
}

// compare gives every service one turn per round, in random order.
func (p plan) compare(results *result.Log) error {
	deployments := make([]deployment, len(services))
	for i, name := range services {
		defer deployments[i].kill()
		if err := deployments[i].start(name); err != nil {
			return fmt.Errorf("starting %s: %w", name, err)
		}
	}
	for round := range p.warmUp + p.rounds {
		micros := make([]float64, len(services))
		for _, i := range rand.Perm(len(services)) {
			var err error
			if micros[i], err = deployments[i].turn(p.length); err != nil {
				return fmt.Errorf("%s: %w", services[i], err)
			}
		}
		if round < p.warmUp {
			continue
		}
		for i, name := range services {
			results.Note(scenario, name, "cpu", "µs", micros[i])
			results.Note(scenario, name, "cpu-ratio", "x", micros[i]/micros[0])
		}
	}
	return nil
}
