package metrics_test

import (
	"context"
	"fmt"
	"io"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/metrics"
)

var bg = context.Background()

// alone is a node that ends with the test.
func alone(t testing.TB) *stint.Node {
	t.Helper()
	n, err := stint.Open(stint.Config{MaxKeys: 1000})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Close(bg) })
	return n
}

// full are options with all there is to show.
func full() *metrics.Options {
	return &metrics.Options{
		Reloads:   func() metrics.Reloads { return metrics.Reloads{Succeeded: 3, Failed: 2, LastFailed: true} },
		WouldDeny: func() map[string]int64 { return map[string]int64{"api": 7, "gone": 2} },
	}
}

func expect(t *testing.T, c prometheus.Collector, want string, names ...string) {
	t.Helper()
	var text strings.Builder
	for line := range strings.Lines(want) {
		text.WriteString(strings.TrimLeft(line, "\t "))
	}
	if err := testutil.CollectAndCompare(c, strings.NewReader(text.String()), names...); err != nil {
		t.Error(err)
	}
}

func TestLimits(t *testing.T) {
	n := alone(t)
	api := stint.PerHour(10).WithName("api")
	n.AllowN("ann", api, 4)
	n.AllowN("ann", api, 5)
	n.AllowN("ann", api, 3)
	n.Allow("ann", stint.PerHour(1).WithName("here").WithMode(stint.Local))
	n.Allow("ann", stint.Blocked().WithName("shut"))
	n.Allow("ann", stint.Unlimited().WithName("free"))
	expect(t, metrics.New(n, full()), `
		# HELP stint_takes_total Events requested, by limit, result and decision source. A hold counts as its estimate, not as the cost that it is settled at.
		# TYPE stint_takes_total counter
		stint_takes_total{limit="api",result="allowed",source="shared"} 9
		stint_takes_total{limit="api",result="denied",source="shared"} 3
		stint_takes_total{limit="free",result="allowed",source="shared"} 1
		stint_takes_total{limit="free",result="denied",source="shared"} 0
		stint_takes_total{limit="here",result="allowed",source="local"} 1
		stint_takes_total{limit="here",result="denied",source="local"} 0
		stint_takes_total{limit="shut",result="allowed",source="shared"} 0
		stint_takes_total{limit="shut",result="denied",source="shared"} 1
		# HELP stint_would_deny_total Events that a dry run would have denied.
		# TYPE stint_would_deny_total counter
		stint_would_deny_total{limit="api"} 7
		stint_would_deny_total{limit="other"} 2
		# HELP stint_reloads_total Rules reloads, by result.
		# TYPE stint_reloads_total counter
		stint_reloads_total{result="failure"} 2
		stint_reloads_total{result="success"} 3
		# HELP stint_reload_failed 1 if the last rules reload failed and the previous rules are still active.
		# TYPE stint_reload_failed gauge
		stint_reload_failed 1
	`, "stint_takes_total", "stint_would_deny_total", "stint_reloads_total", "stint_reload_failed")
}

func TestRemaining(t *testing.T) {
	n := alone(t)
	api := stint.PerHour(10).WithName("api")
	for range 11 {
		n.Allow("ann", api)
	}
	expect(t, metrics.New(n, nil), `
		# HELP stint_remaining_ratio Fraction of the limit remaining after each allowed take, from 0 to 1. Sampled above 15,000 takes per second.
		# TYPE stint_remaining_ratio histogram
		stint_remaining_ratio_bucket{limit="api",le="0"} 1
		stint_remaining_ratio_bucket{limit="api",le="0.05"} 1
		stint_remaining_ratio_bucket{limit="api",le="0.1"} 2
		stint_remaining_ratio_bucket{limit="api",le="0.25"} 3
		stint_remaining_ratio_bucket{limit="api",le="0.5"} 6
		stint_remaining_ratio_bucket{limit="api",le="0.75"} 8
		stint_remaining_ratio_bucket{limit="api",le="0.9"} 10
		stint_remaining_ratio_bucket{limit="api",le="1"} 10
		stint_remaining_ratio_bucket{limit="api",le="+Inf"} 10
		stint_remaining_ratio_sum{limit="api"} 5.15
		stint_remaining_ratio_count{limit="api"} 10
	`, "stint_remaining_ratio")
}

// Limits past the bound are one series; which have their own stays, whatever comes later.
func TestLimitsPastTheBound(t *testing.T) {
	n := alone(t)
	c := metrics.New(n, &metrics.Options{MaxLimits: 2, WouldDeny: func() map[string]int64 { return map[string]int64{"z": 1, "a": 2, "b": 3} }})
	n.AllowN("ann", stint.PerHour(10).WithName("z"), 5)
	n.AllowN("ann", stint.PerHour(10).WithName("m"), 6)
	first := testutil.CollectAndCount(c, "stint_takes_total")
	n.AllowN("ann", stint.PerHour(10).WithName("a"), 7)
	with := testutil.CollectAndCount(c)
	n.AllowN("ann", stint.PerHour(10).WithName("b"), 8)
	n.AllowN("ann", stint.PerHour(10).WithName("b"), 8)
	for i := range 200 { // one limit per user, by mistake
		n.Allow("ann", stint.PerHour(10).WithName(fmt.Sprint("user", i)))
	}
	expect(t, c, `
		# HELP stint_takes_total Events requested, by limit, result and decision source. A hold counts as its estimate, not as the cost that it is settled at.
		# TYPE stint_takes_total counter
		stint_takes_total{limit="m",result="allowed",source="shared"} 6
		stint_takes_total{limit="m",result="denied",source="shared"} 0
		stint_takes_total{limit="other",result="allowed",source="shared"} 215
		stint_takes_total{limit="other",result="denied",source="shared"} 8
		stint_takes_total{limit="z",result="allowed",source="shared"} 5
		stint_takes_total{limit="z",result="denied",source="shared"} 0
		# HELP stint_would_deny_total Events that a dry run would have denied.
		# TYPE stint_would_deny_total counter
		stint_would_deny_total{limit="other"} 5
		stint_would_deny_total{limit="z"} 1
	`, "stint_takes_total", "stint_would_deny_total")
	if first != 4 {
		t.Errorf("%d series of two limits, want 4", first)
	}
	if got := testutil.CollectAndCount(c); got != with {
		t.Errorf("%d series of 204 limits, %d of three", got, with)
	}
}

// The number of series does not depend on the number of denied keys.
func TestNothingIsLabelledByKey(t *testing.T) {
	n := alone(t)
	c := metrics.New(n, full())
	api := n.Limiter(stint.PerHour(1).WithName("api"))
	api.AllowN("ann", 2)
	before := testutil.CollectAndCount(c)
	for i := range 10_000 {
		api.AllowN(fmt.Sprint("user", i), 2)
	}
	if got := testutil.CollectAndCount(c); got != before {
		t.Errorf("%d series, %d before", got, before)
	}
}

func TestLint(t *testing.T) {
	n := alone(t)
	n.Allow("ann", stint.PerHour(10).WithName("api"))
	faults, err := testutil.CollectAndLint(metrics.New(n, full()))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range faults {
		t.Errorf("%s: %s", f.Metric, f.Text)
	}
}

func TestPeers(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		net := memnet.New(1)
		var nodes []*stint.Node
		for i := range 3 {
			cfg := stint.Config{Name: fmt.Sprint("n", i), Bind: ":7946", Transport: net.Host(fmt.Sprint("10.0.0.", i+1)), MaxKeys: 1000}
			if i > 0 {
				cfg.Join = []string{"10.0.0.1:7946"}
			}
			n, err := stint.Open(cfg)
			if err != nil {
				t.Fatal(err)
			}
			defer n.Close(bg)
			if err := n.Ready(bg); err != nil {
				t.Fatal(err)
			}
			nodes = append(nodes, n)
		}
		time.Sleep(time.Second)
		nodes[1].Allow("ann", stint.PerHour(10).WithName("api"))
		time.Sleep(time.Second)
		c := metrics.New(nodes[0], nil)
		const head = `
			# HELP stint_nodes Live nodes known to this node, including itself.
			# TYPE stint_nodes gauge
			# HELP stint_peers Other nodes by state; in_step counts live peers with a replication session in both directions.
			# TYPE stint_peers gauge
		`
		expect(t, c, head+`
			stint_nodes 3
			stint_peers{state="alive"} 2
			stint_peers{state="dead"} 0
			stint_peers{state="in_step"} 2
			stint_peers{state="left"} 0
		`, "stint_nodes", "stint_peers")
		for _, name := range []string{"lag_seconds", "lag_worst_seconds", "backlog_entries", "sent_bytes_total", "received_bytes_total", "reconnects_total"} {
			if got := testutil.CollectAndCount(c, "stint_peer_"+name); got != 2 {
				t.Errorf("%d series of %s, want one of each peer", got, name)
			}
			if got := testutil.CollectAndCount(metrics.New(nodes[0], &metrics.Options{MaxPeers: 1}), "stint_peer_"+name); got != 1 {
				t.Errorf("%d series of %s, want one", got, name)
			}
		}
		nodes[2].Close(bg)
		time.Sleep(time.Second)
		expect(t, c, head+`
			stint_nodes 2
			stint_peers{state="alive"} 1
			stint_peers{state="dead"} 0
			stint_peers{state="in_step"} 1
			stint_peers{state="left"} 1
		`, "stint_nodes", "stint_peers")
	})
}

// All that is sent was described, once, whatever names peers have, and goes on after Close.
func TestHandler(t *testing.T) {
	n := alone(t)
	n.Allow("ann", stint.PerHour(10).WithName("api"))
	n.Close(bg)
	w := httptest.NewRecorder()
	metrics.Handler(n, full()).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	body, _ := io.ReadAll(w.Body)
	for _, want := range []string{`stint_takes_total{limit="api",result="allowed",source="shared"} 1`, "stint_table_bytes ", "go_goroutines ", "process_resident_memory_bytes "} {
		if w.Code != 200 || !strings.Contains(string(body), "\n"+want) {
			t.Errorf("%d without %s:\n%s", w.Code, want, body)
		}
	}
}

// only is one metric of a collector.
type only struct {
	prometheus.Collector
	name string
}

func (o only) Collect(ch chan<- prometheus.Metric) {
	all := make(chan prometheus.Metric, 1000)
	o.Collector.Collect(all)
	close(all)
	for m := range all {
		if strings.Contains(m.Desc().String(), `"`+o.name+`"`) {
			ch <- m
		}
	}
}
