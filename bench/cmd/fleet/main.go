// Command fleet measures strict limits with near on 200 instances that share one Redis and do not
// gossip. It needs redis-server, and takes about 75 seconds, or a few with -quick.
package main

import (
	"fmt"
	"io"
	"log"
	"os/exec"
	"time"

	"github.com/stint-go/stint/bench/internal/result"
)

// A plan is the size of the fleet, and the number and length of its runs.
type plan struct {
	instances int
	rate      int           // takes/s of the busy scenarios
	paced     time.Duration // length of a paced scenario, which runs once
	rounds    int           // of each unpaced scenario
	unpaced   time.Duration // length of a round, after a warm-up half as long
}

var (
	quick = plan{10, 2000, 200 * time.Millisecond, 1, 100 * time.Millisecond}
	usual = plan{200, 100_000, 5 * time.Second, 5, time.Second}
	full  = plan{200, 100_000, 30 * time.Second, 9, 3 * time.Second}
)

func main() {
	if _, err := exec.LookPath("redis-server"); err != nil {
		log.Fatalf("%v: install Redis", err)
	}
	result.Main(quick, usual, full, plan.measure)
}

func (p plan) measure(progress io.Writer) []*result.Log {
	results := &result.Log{Suite: "fleet"}
	f, startErr := startFleet(p.instances)
	defer f.close()
	run := func(scenario string, measure func() error) {
		fmt.Fprintln(progress, scenario)
		err := startErr
		if err == nil {
			err = measure()
		}
		if err != nil {
			fmt.Fprintln(progress, "failed:", err)
			results.Fail(scenario, "leases", err)
		}
	}
	for _, s := range p.scenarios() {
		run(s.name, func() error { return s.measure(f, p.paced, results) })
	}
	run("hot", func() error { return p.compare(f, "hot", hotKey, redisRate, results) })
	run("zipf", func() error { return p.compare(f, "zipf", zipfKeys(), plainStrict, results) })
	run("take", func() error { return p.timeTakes(f, results) })
	return []*result.Log{results}
}
