//go:build unix

package main

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/fleet"
)

// scrapeIntervals each get a job, which scrapes the same replicas as the others.
var scrapeIntervals = []string{"15s", "30s", "1m"}

// TestShippedAlerts has a real Prometheus evaluate the unmodified alerts on daemons under traffic,
// in real time.
// There is one job for each scrape interval. A rollout followed by a crash with replacement must fire
// nothing. A partition must fire StintClusterSplit, and a dead replica StintDown.
func TestShippedAlerts(t *testing.T) {
	if os.Getenv("STINT_TEST_SUITE") != "alerts" {
		t.Skip("this test takes ten minutes: run make test-alerts")
	}
	testkit.RequireProgram(t, "prometheus")

	t.Run("rollout-and-crash", func(t *testing.T) {
		t.Parallel()
		w := watchCluster(t, nil)
		for _, old := range w.Nodes() {
			w.add(old.Slot+3, "--limit=added=5/s")
			w.load.Detach(old)
			w.must(w.Terminate(old))
			w.discoverAfter(10 * time.Second)
			time.Sleep(20 * time.Second)
		}
		newest := w.Nodes()[2] // no other node has it as a seed
		w.load.Detach(newest)
		w.Kill(newest)
		w.discoverAfter(10 * time.Second)
		w.add(7, "--limit=added=5/s")
		time.Sleep(6*time.Minute + 30*time.Second) // a scrape, the five minutes of StintProblem, and an evaluation

		w.awaitInEveryJob(time.Second, `stint_problems{kind="isolation"} > 0`)
		w.awaitInEveryJob(time.Second, `count by (job) (stint_nodes == 3) == 3`)
		w.checkFired()
	})
	t.Run("partition", func(t *testing.T) {
		t.Parallel()
		w := watchCluster(t, needNet(t, 3))
		w.must(w.net.Cut(3))
		w.awaitInEveryJob(3*time.Minute, `ALERTS{alertname="StintClusterSplit", alertstate="firing"}`)
		w.checkFired("StintClusterSplit")
	})
	t.Run("dead-replica", func(t *testing.T) {
		t.Parallel()
		w := watchCluster(t, nil)
		dead := w.Nodes()[2]
		w.load.Detach(dead)
		w.Kill(dead)
		w.awaitInEveryJob(6*time.Minute, `ALERTS{alertname="StintDown", alertstate="firing"}`)
		w.checkFired("StintDown")
	})
}

// A watchedCluster is three daemons under traffic, and a Prometheus that discovers them in a file.
type watchedCluster struct {
	*ally
	load       *fleet.Load
	prometheus prometheus
	targets    string // the file
}

// watchCluster returns when every job has scraped every daemon.
func watchCluster(t *testing.T, net *fleet.Net) *watchedCluster {
	history := fleet.NewHistory(slices.Concat(keys("api", 20), keys("login", 20))...)
	w := &watchedCluster{
		ally:    startFleet(t, net, 3, "--limit=api=10000/h", "--limit=login=10000/h mode=owner"),
		load:    &fleet.Load{History: history, Keys: indices(len(history.Keys)), Rate: 10, Seed: testkit.Seed(t)},
		targets: filepath.Join(t.TempDir(), "targets.json"),
	}
	w.load.Attach(w.Nodes()...)
	t.Cleanup(w.load.Stop)
	w.discoverAfter(0)
	config := "global: {evaluation_interval: 15s}\nrule_files: [alerts.yaml]\nscrape_configs:\n"
	for _, interval := range scrapeIntervals {
		config += fmt.Sprintf("  - {job_name: stint-%s, scrape_interval: %[1]s, file_sd_configs: [{files: [%q]}]}\n", interval, w.targets)
	}
	w.prometheus = runPrometheus(t, config)
	w.awaitInEveryJob(2*time.Minute, `count by (job) (stint_nodes == 3) == 3`)
	return w
}

// add starts a daemon with a new name and address, and sends it traffic once it is ready.
func (w *watchedCluster) add(slot int, flags ...string) {
	n, err := w.Start(slot, flags...)
	w.must(err)
	w.discoverAfter(0)
	testkit.Eventually(w.t, 30*time.Second, n.Name+" is ready", n.Ready)
	w.load.Attach(n)
}

// discoverAfter makes the running daemons the targets. Until then, scrapes of a stopped one fail.
func (w *watchedCluster) discoverAfter(delay time.Duration) {
	time.Sleep(delay)
	var addrs []string
	for _, n := range w.Nodes() {
		addrs = append(addrs, n.HTTP)
	}
	text, err := json.Marshal([]map[string][]string{{"targets": addrs}})
	w.must(err)
	w.must(os.WriteFile(w.targets+".new", text, 0o600))
	w.must(os.Rename(w.targets+".new", w.targets))
}

// awaitInEveryJob waits until the query has a result for each scrape interval.
func (w *watchedCluster) awaitInEveryJob(limit time.Duration, query string) {
	w.t.Helper()
	start := time.Now()
	for len(w.prometheus.ask(w.t, "group by (job) ("+query+")")) < len(scrapeIntervals) {
		if time.Since(start) > limit {
			w.t.Fatalf("after %v, a job has no result for %s", limit, query)
		}
		time.Sleep(time.Second)
	}
	w.t.Logf("after %v: %s", time.Since(start).Round(time.Second), query)
}

// checkFired checks that every rule can be evaluated, and that only the given alerts have ever fired.
func (w *watchedCluster) checkFired(allowed ...string) {
	w.t.Helper()
	var data struct {
		Result []struct{ Metric map[string]string }
	}
	w.prometheus.get(w.t, "/api/v1/query?query="+url.QueryEscape("count_over_time(ALERTS[1h])"), &data)
	for _, alert := range data.Result {
		if labels := alert.Metric; labels["alertstate"] == "firing" && !slices.Contains(allowed, labels["alertname"]) {
			w.t.Errorf("unwanted alert: %v", labels)
		} else {
			w.t.Log(labels)
		}
	}
	for _, rule := range w.prometheus.rules(w.t) {
		if rule.Health != "ok" {
			w.t.Errorf("rule %+v", rule)
		}
	}
}
