// Command service measures the service of docs/go-service.md: its requests beside the same service on
// httprate and on redis_rate, its memory, a state transfer, package client, and the accuracy of two
// modes. It needs Linux and redis-server, and takes about four minutes, or seconds with -quick.
// bench/README.md has the method.
package main

import (
	"fmt"
	"io"
	"time"

	"github.com/stint-go/stint/bench/internal/result"
)

// A plan sets the size of a run.
type plan struct {
	rounds     int           // at most 30, or the users reach their limits
	longRounds int           // of memory and state transfer
	users      int           // who send the timed requests
	roundTrips int           // requests per turn, if each goes to Redis or a daemon
	callers    int           // whose memory is measured
	keys       int           // in a state transfer
	minAge     time.Duration // of a replica, before its memory or a transfer is measured
}

// logRetention outlasts the time for which a new node keeps its whole replication log.
const logRetention = 11 * time.Second

var (
	quick = plan{rounds: 1, longRounds: 1, users: 100, roundTrips: 20, callers: 3000, keys: 3000}
	usual = plan{rounds: 11, longRounds: 3, users: 10_000, roundTrips: 300, callers: 150_000, keys: 1_000_000, minAge: logRetention}
	full  = plan{rounds: 21, longRounds: 7, users: 10_000, roundTrips: 1000, callers: 150_000, keys: 1_000_000, minAge: logRetention}
)

// A recorder records one round's result of a scenario.
type recorder func(peer, metric, unit string, value float64)

// A scenario starts its own nodes and servers, and runs all its rounds.
type scenario struct {
	name    string
	subject string // the peer whose cells show a failure
	redis   bool
	measure func(plan, recorder) error
}

var scenarios = []scenario{
	{"api", "stint", true, apiRequests.measure},
	{"password", "stint", true, logins.measure},
	{"outcome-standalone", "outcome", false, outcomes(1, failures).measure},
	{"outcome-cluster", "outcome", false, outcomes(clusterSize, failures).measure},
	{"no-hold-standalone", "outcome", false, outcomes(1, failures.WithoutHold()).measure},
	{"no-hold-cluster", "outcome", false, outcomes(clusterSize, failures.WithoutHold()).measure},
	{"memory-plan-rule", "pro", false, planRuleOnly.measureMemory},
	{"memory-all-rules", "pro", false, allRules.measureMemory},
	{"transfer", "stint", false, measureTransfer},
	{"client", "client", false, measureClient},
	{"modes", "shared", false, measureModes},
}

func main() {
	serveReplicaIfChild()
	result.Main(quick, usual, full, plan.measure)
}

func (p plan) measure(progress io.Writer) []*result.Log {
	log := &result.Log{Suite: "service"}
	for _, s := range scenarios {
		fmt.Fprintln(progress, time.Now().Format(time.TimeOnly), s.name)
		if err := s.run(p, log); err != nil {
			fmt.Fprintln(progress, "failed:", err)
			log.Fail(s.name, s.subject, err)
		}
	}
	return []*result.Log{log}
}

func (s scenario) run(p plan, log *result.Log) error {
	return s.measure(p, func(peer, metric, unit string, value float64) { log.Note(s.name, peer, metric, unit, value) })
}

// microsEach returns the microseconds of each of n operations.
func microsEach(total time.Duration, n int) float64 { return 1e6 * total.Seconds() / float64(n) }
