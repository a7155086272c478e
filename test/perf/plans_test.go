package perf_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/stinttest"
	"github.com/stint-go/stint/strict"
)

// BenchmarkPlans measures a call that names its customer's plan: the first one, a later one, and the one that renews the
// plan after midnight. It also reports the slowest renewal. Each pass calls once for every customer.
// Use -benchtime 1x, because each round adds that many overrides.
func BenchmarkPlans(b *testing.B) {
	for _, setup := range []string{"gossip-large", "gossip-small", "strict"} {
		for _, way := range []string{"Allow", "TakeAll", "middleware"} {
			for _, customers := range []int{100, 100_000} {
				b.Run(fmt.Sprint(setup, "/", way, "/", customers), func(b *testing.B) { benchmarkPlans(b, setup, way, customers) })
			}
		}
	}
}

func benchmarkPlans(b *testing.B, setup, way string, customers int) {
	node, limit, plan := planSetup(b, setup)
	calls, call := node.Limiter(limit), planCaller(b, node, limit, plan, way)
	var first, later, renewal, slowest time.Duration
	keys := make([]string, customers)
	pass := func() (took, longest time.Duration) {
		start := time.Now()
		for i, last := 0, start; i < len(keys); i++ {
			call(keys[i])
			now := time.Now()
			longest, last = max(longest, now.Sub(last)), now
		}
		return time.Since(start), longest
	}

	for round := 0; b.Loop(); round++ {
		for i := range keys {
			keys[i] = fmt.Sprint("customer", round, "-", i)
		}
		took, _ := pass()
		first += took
		took, _ = pass()
		later += took

		for _, key := range keys { // as if the plan had been written yesterday
			own, _, _ := calls.RegularOverride(key)
			if err := calls.SetOverride(b.Context(), key, plan, own.Until.Add(-24*time.Hour)); err != nil {
				b.Fatal(err)
			}
		}
		took, longest := pass()
		renewal, slowest = renewal+took, max(slowest, longest)
	}
	b.ReportMetric(0, "ns/op")
	for unit, sum := range map[string]time.Duration{"first-µs": first, "later-µs": later, "renewal-µs": renewal} {
		b.ReportMetric(1e6*sum.Seconds()/float64(b.N*customers), unit)
	}
	b.ReportMetric(1000*slowest.Seconds(), "slowest-ms")
}

// planSetup returns a node, a limit and a higher plan. Under a small plan, the key's owner decides every take.
func planSetup(b *testing.B, setup string) (node *stint.Node, limit, plan stint.Limit) {
	limit, plan = stint.PerMinute(1000).WithName("calls"), stint.PerMinute(2000)
	switch setup {
	case "gossip-small":
		limit.Events, plan.Events = 50, 100
	case "strict":
		store, err := strict.Open(redistest.Start(b).URL(), nil)
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { store.Close() })
		if node, err = stint.Open(stint.Config{Strict: store, Logger: quiet}); err != nil {
			b.Fatal(err)
		}
		b.Cleanup(node.Stop)
		return node, limit.WithMode(stint.Strict), plan
	}
	nodes := stinttest.Cluster(b, 3)
	for _, n := range nodes {
		n.Limiter(limit)
	}
	return nodes[0], limit, plan
}

// planCaller returns a function that makes one call, which must be allowed.
func planCaller(b *testing.B, node *stint.Node, limit, plan stint.Limit, way string) func(key string) {
	calls, into := node.Limiter(limit), make([]stint.Decision, 1)
	var customer string
	var allowed bool
	ask := func() { allowed = calls.WithPlan(plan).Allow(customer).OK }
	switch way {
	case "TakeAll":
		ask = func() {
			allowed, _ = node.TakeAll(b.Context(), []stint.Take{{Limiter: calls.WithPlan(plan), Key: customer}}, into)
		}
	case "middleware":
		handler := httplimit.Must(node, httplimit.Options{Rules: []httplimit.Rule{{
			Limit: limit,
			Key:   httplimit.ValueFunc(func(*http.Request) any { return customer }),
			Rate:  func(*http.Request) (stint.Limit, bool) { return plan, true },
		}}})(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { allowed = true }))
		r := httptest.NewRequest("GET", "/", nil)
		ask = func() { handler.ServeHTTP(httptest.NewRecorder(), r) }
	}
	return func(key string) {
		customer, allowed = key, false
		if ask(); !allowed {
			b.Fatal(key, " was denied")
		}
	}
}
