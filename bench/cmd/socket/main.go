// Command socket measures the CPU time of an HTTP request to one of three replicas, with Stint's
// middleware, httprate, two constant headers and no limiter. It needs Linux and wrk, and takes about
// five minutes, or seconds with -quick. bench/README.md has the method.
package main

import (
	"fmt"
	"io"
	"log"
	"os/exec"
	"time"

	"github.com/stint-go/stint/bench/internal/result"
)

// A plan is the number of rounds, which never depends on their results. A series is a run of rounds on
// the same processes. Its rounds share whatever is peculiar to those processes and to that moment, so
// only whole series count as independent samples.
type plan struct {
	series int
	t      float64       // the 97.5th percentile of Student's t, with series-1 degrees of freedom
	minAge time.Duration // of the processes; a new node keeps its whole replication log for 10 s
	warmUp int           // rounds discarded per series
	rounds int           // per series; a multiple of len(services) balances the order
}

var (
	quick = plan{series: 2, t: 12.706, rounds: 1}
	usual = plan{series: 20, t: 2.093, minAge: 11 * time.Second, warmUp: 1, rounds: 12}
	full  = plan{series: 40, t: 2.023, minAge: 11 * time.Second, warmUp: 1, rounds: 12}
)

const (
	scenario   = "request"
	turnLength = 200 * time.Millisecond
)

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
	if err := p.compare(results, progress); err != nil {
		fmt.Fprintln(progress, "failed:", err)
		results = &result.Log{Suite: results.Suite} // the earlier rounds would hide the failure in the tables
		for _, name := range services {
			results.Fail(scenario, name, err)
		}
	}
	return []*result.Log{results}
}

// compare runs every series, and records the means with their margins of error.
func (p plan) compare(results *result.Log, progress io.Writer) error {
	var current, next lineup
	defer current.kill()
	defer next.kill()
	if err := next.start(); err != nil {
		return err
	}
	for series := range p.series {
		fmt.Fprintf(progress, "series %d of %d\n", series+1, p.series)
		current.kill()
		current, next = next, nil
		if series+1 < p.series { // these processes reach minAge during this series
			if err := next.start(); err != nil {
				return err
			}
		}
		if err := p.runSeries(results, current); err != nil {
			return err
		}
	}
	for _, name := range services {
		p.summarize(results, name, "cpu", "µs")
		p.summarize(results, name, "cpu-ratio", "x")
	}
	return nil
}

// runSeries gives every service one turn per round, and records the means of the rounds.
func (p plan) runSeries(results *result.Log, deployments lineup) error {
	for _, d := range deployments {
		time.Sleep(p.minAge - time.Since(d.ready))
	}
	micros := make([][]float64, len(services))
	for round := range p.warmUp + p.rounds {
		for _, i := range order(round, len(services)) {
			cpu, err := deployments[i].turn(turnLength)
			if err != nil {
				return fmt.Errorf("%s: %w", services[i], err)
			}
			if round >= p.warmUp {
				micros[i] = append(micros[i], cpu)
			}
		}
	}
	for i, name := range services {
		ratios := make([]float64, p.rounds)
		for round := range ratios {
			ratios[round] = micros[i][round] / micros[0][round]
		}
		results.Note(scenario, name, "series-cpu", "µs", geometricMean(micros[i]))
		results.Note(scenario, name, "series-cpu-ratio", "x", geometricMean(ratios))
	}
	return nil
}

func (p plan) summarize(results *result.Log, name, metric, unit string) {
	mean, margin := estimate(results.Values(scenario, name, "series-"+metric, unit), p.t)
	results.Note(scenario, name, metric, unit, mean)
	results.Note(scenario, name, metric+result.Margin, unit, margin)
}
