package adapters

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

// TestPairs tries each pair of features on every transport, and compares each response and each
// count with a model. It checks that:
//
//   - a denial consumes nothing;
//   - waiting for Retry-After is enough, unless it is the hint that other requests are in progress;
//   - exactly the limit is served.
//
// The subtest "a+b" has both features on one rule, and "a,b" has a rule for each.
func TestPairs(t *testing.T) {
	testkit.Long(t)
	// fasthttp's first response starts a goroutine that never ends, which must not be in a bubble.
	new(fasthttp.ResponseHeader).Header()
	shapes := []pairShape{{stint.TokenBucket, 1}, {stint.TokenBucket, 3}, {stint.SlidingLog, 1}, {stint.SlidingLog, 3}}
	for _, transport := range pairTransports() {
		t.Run(transport.name, func(t *testing.T) {
			eachPair(t, allPairs(), shapes, func(r *nodetest.Rig, p pair, shape pairShape) {
				r.Cleanup(func() { time.Sleep(11 * time.Second) }) // fasthttp's worker pool sleeps for 10 s before it stops
				runPair(r.T, transport, p.rules(shape, stint.Shared), r.Standalone())
			})
		})
	}
}

// TestPairsInCluster spreads the requests over three nodes, in the modes that are exact. It uses
// only logs: a bucket refills while a hold replicates, and the model does not cover such a refund.
func TestPairsInCluster(t *testing.T) {
	shapes := []pairShape{{stint.SlidingLog, 1}, {stint.SlidingLog, 3}}
	run := func(t *testing.T, mode stint.Mode, configure func(*testing.T, *stint.Config)) {
		eachPair(t, testkit.Sample(t, 3, 15, allPairs()), shapes, func(r *nodetest.Rig, p pair, shape pairShape) {
			r.Net.SetFaults(memnet.Faults{}) // without delay, the model knows when each decision is made
			for i := range 3 {
				cfg := r.Config(i)
				configure(r.T, &cfg)
				r.Open(cfg)
			}
			r.AwaitCluster(r.Nodes...)
			runPair(r.T, stacks[0].pairTransport(), p.rules(shape, mode), r.Nodes...)
		})
	}
	t.Run("owner", func(t *testing.T) { run(t, stint.Owner, func(*testing.T, *stint.Config) {}) })
	t.Run("strict", func(t *testing.T) {
		client := redistest.Start(t).VirtualClient()
		run(t, stint.Strict, func(t *testing.T, cfg *stint.Config) {
			t.Cleanup(func() { must(client.Flush()) })
			store, err := strict.New(client, nil)
			must(err)
			cfg.Strict = store
		})
	})
}

// eachPair runs test in virtual time for each pair, with a sample of the shapes.
func eachPair(t *testing.T, pairs []pair, shapes []pairShape, test func(*nodetest.Rig, pair, pairShape)) {
	for _, p := range pairs {
		t.Run(p.name, func(t *testing.T) {
			for _, shape := range testkit.Sample(t, 1, 1, shapes) {
				t.Run(fmt.Sprint(shape.algorithm, "-", shape.events), func(t *testing.T) {
					nodetest.Run(t, func(r *nodetest.Rig) { test(r, p, shape) })
				})
			}
		})
	}
}

type feature string

const (
	withFailures     feature = "failures"  // an outcome that counts failed requests
	withSuccesses    feature = "successes" // an outcome that counts the others
	withoutHold      feature = "nohold"    // an outcome that counts failed requests once they have failed
	withReportedCost feature = "reported"
	withCost         feature = "cost"
	withPlan         feature = "plan"
	withSlot         feature = "slot"
	withBan          feature = "ban"
	withDryRun       feature = "dryrun"
	withStream       feature = "stream" // changes the requests, not the rule
)

// holds reports whether f consumes something until a request ends.
func (f feature) holds() bool {
	return f == withFailures || f == withSuccesses || f == withReportedCost || f == withSlot
}

// settles reports whether f acts when a request ends. A rule has at most one such feature.
func (f feature) settles() bool { return f.holds() || f == withoutHold }

// A pair is two features, on one rule or on two.
type pair struct {
	name     string
	features [][]feature // by rule
}

func allPairs() (all []pair) {
	features := []feature{withFailures, withSuccesses, withoutHold, withReportedCost, withCost, withPlan, withSlot, withBan, withDryRun, withStream}
	for i, a := range features {
		for j, b := range features {
			all = append(all, pair{string(a + "," + b), [][]feature{{a}, {b}}})
			if i < j && !(a.settles() && b.settles()) {
				all = append(all, pair{string(a + "+" + b), [][]feature{{a, b}}})
			}
		}
	}
	return all
}

// A pairShape is the kind and size of a pair's limits.
type pairShape struct {
	algorithm stint.Algorithm
	events    int64
}

// rules returns a limit per user and, for a second rule, a longer one per team. A ban outlasts the
// first one's period, but not the second's.
func (p pair) rules(shape pairShape, mode stint.Mode) []pairRule {
	rules := []pairRule{
		{header: "User", limit: stint.Limit{Name: "short", Per: 6 * time.Second}},
		{header: "Team", limit: stint.Limit{Name: "long", Per: 15 * time.Second}},
	}[:len(p.features)]
	for i := range rules {
		r := &rules[i]
		r.features = p.features[i]
		r.limit.Algorithm, r.limit.Events = shape.algorithm, shape.events
		if r.has(withSlot) {
			r.limit = stint.Concurrent(shape.events).WithName(r.limit.Name)
		}
		if r.has(withBan) {
			r.limit.Ban = 9 * time.Second
		}
		r.limit.Mode = mode
	}
	return rules
}

// A pairRule describes a rule to the transports and to the model.
type pairRule struct {
	features []feature
	header   string // holds the key
	limit    stint.Limit
}

func (r pairRule) has(f feature) bool { return slices.Contains(r.features, f) }

// limitFor returns key's plan. Only bob stays on the default one.
func (r pairRule) limitFor(key string) stint.Limit {
	limit := r.limit
	if r.has(withPlan) && key != "bob" {
		limit.Events++
	}
	return limit
}

// outcome returns the rule's Outcome, given those of its transport.
func (r pairRule) outcome(failures, successes *httplimit.Outcome) *httplimit.Outcome {
	switch {
	case r.has(withFailures):
		return failures
	case r.has(withoutHold):
		return failures.WithoutHold()
	case r.has(withSuccesses):
		return successes
	case r.has(withReportedCost):
		return httplimit.ReportedCost()
	}
	return nil
}
