package manual_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/sampletest"
)

// This file follows the steps for changing a limit in docs/reference/limits.md, docs/on-call.md and the
// godoc of Node.SetLimit.

var (
	byQuery = httplimit.ValueFunc(func(r *http.Request) any { return r.URL.RawQuery })
	serveOK = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
)

// served returns how many of a customer's 60 parallel requests the replicas serve.
func served(replicas []http.Handler, customer string) int {
	return sampletest.CountStatus(http.StatusOK, replicas, 60, func() *http.Request { return httptest.NewRequest("GET", "/?"+customer, nil) })
}

func TestTightenAnOwnerLimitExactly(t *testing.T) {
	old := httplimit.Rule{Limit: stint.PerHour(20).WithName("exports").WithMode(stint.Owner), Key: byQuery}
	lower := httplimit.Rule{Limit: stint.PerHour(5).WithName("exports-2").WithMode(stint.Owner), Key: byQuery}
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes, replicas := r.Cluster(3), make([]http.Handler, 3)
		for i, node := range nodes {
			replicas[i] = httplimit.Must(node, httplimit.Options{Rules: []httplimit.Rule{old}})(serveOK)
		}
		replace := func(i int, rules ...httplimit.Rule) {
			cfg := r.Config(len(r.Nodes))
			cfg.Join = []string{nodetest.Addr(len(r.Nodes) - 1)}
			node := r.Open(cfg)
			must(r.T, node.Ready(r.Context()))
			replicas[i] = httplimit.Must(node, httplimit.Options{Rules: rules})(serveOK)
			nodes[i].Stop()
			nodes[i] = node
		}

		for i := range 2 {
			replace(i, old, lower)
			for j := range 10 {
				customer := fmt.Sprint(i, "/", j)
				if byNew, byAll := served(replicas[:i+1], customer), served(replicas, customer); byNew != 5 || byNew+byAll > 20 {
					r.Errorf("%d new replicas served %d, and then all served %d, want 5 and at most 20 in all", i+1, byNew, byAll)
				}
				// A request that the lower limit denies can briefly use an event of the old one.
				total := served(replicas, customer+"/everywhere")
				r.Sync()
				if total += served(replicas[i+1:], customer+"/everywhere"); total != 20 {
					r.Errorf("with %d new replicas, %d requests were served, want 20", i+1, total)
				}
			}
		}
		replace(2, old, lower)
		for i := range 3 {
			replace(i, lower)
			if got := served(replicas, fmt.Sprint("later/", i)); got != 5 {
				r.Errorf("while the old limit is removed, %d requests were served, want 5", got)
			}
		}
	})
}

// The canary has not refilled what the caller has used. If it were running, it would be the donor in some of the joins.
func TestRollBackACanary(t *testing.T) {
	for range 12 {
		nodetest.Run(t, rollBackACanary)
	}
}

func rollBackACanary(r *nodetest.Rig) {
	stable, mistaken := stint.PerSecond(10).WithBurst(100).WithName("api"), stint.PerDay(100).WithName("api")
	nodes := r.Cluster(3)
	canary := nodes[2]
	nodes[1].Limiter(stable)
	canary.Limiter(mistaken)
	nodes[0].Limiter(stable).AllowN("ann", 100)
	start := time.Now()
	time.Sleep(3 * time.Second)

	canary.Stop()
	r.AwaitCluster(nodes[:2]...)
	nodes[2] = r.Open(r.Config(3))
	must(r.T, nodes[2].Ready(r.Context()))

	want := int64(10 * time.Since(start).Seconds())
	for _, node := range nodes {
		if left := node.Limiter(stable).Peek("ann").Remaining; left < want-1 || left > want+1 {
			r.Errorf("%s has %d remaining, want %d", node.Name(), left, want)
		}
	}
}

func TestOnlySkipFreesACustomerWithAPlan(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		dailyCalls, plans := dailyCallsIn(stint.Owner), map[string]int64{"free": 5, "paying": 20, "suspended": 0}
		options := httplimit.Options{Rules: []httplimit.Rule{{Limit: dailyCalls(5), Key: byQuery, Rate: func(r *http.Request) (stint.Limit, bool) {
			return dailyCalls(plans[r.URL.RawQuery]), true
		}}}}
		var replicas []http.Handler
		for _, node := range r.Cluster(3) {
			replicas = append(replicas, httplimit.Must(node, withSwitch(options))(serveOK))
		}
		sendAll := func() [3]int {
			r.Sync()
			return [3]int{served(replicas, "free"), served(replicas, "paying"), served(replicas, "suspended")}
		}
		expect := func(when string, want [3]int) {
			if got := sendAll(); got != want {
				r.Errorf("%s: the free, paying and suspended customers got %v, want %v", when, got, want)
			}
		}

		sendAll() // sets the plans
		sendAll() // uses up what is left of them
		limitsOff.Store(true)
		expect("under Skip", [3]int{60, 60, 60})
		limitsOff.Store(false)
		expect("after Skip", [3]int{})
		for _, node := range r.Nodes {
			must(r.T, node.SetLimit(stint.Unlimited().WithName("calls")))
		}
		expect("after SetLimit", [3]int{60, 0, 0})
	})
}
