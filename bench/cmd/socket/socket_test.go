package main

import (
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

func TestMain(m *testing.M) {
	serveReplicaIfChild()
	m.Run()
}

func TestSmoke(t *testing.T) {
	testkit.RequireProgram(t, "redis-server")
	results, err := quick.measure(t.Output())
	if err != nil {
		t.Fatal(err)
	}
	value := func(service, metric, unit string) float64 {
		values := results.Values(scenarioOf(3), service, metric, unit)
		if len(values) != 1 {
			t.Fatalf("%s: got %v for %s, want one value", service, values, metric)
		}
		return values[0]
	}
	for _, name := range services {
		if median, high := value(name, "2000-p50", "µs"), value(name, "2000-p99", "µs"); median <= 0 || high < median {
			t.Errorf("%s: got a median of %v µs and a 99th percentile of %v µs", name, median, high)
		}
		if cpu := value(name, "2000-cpu", "%"); cpu <= 0 && runtime.GOOS == "linux" { // elsewhere, CPU time reads as zero
			t.Errorf("%s: got %v %% of a core", name, cpu)
		}
		// Each limiter must count: the heavy caller gets its limit, but not all that it asks for.
		limit := float64(limitOf(name))
		if got := value(name, "heavy", "x") * limit; got < limit || (got == heavyRequests) != (name == baseline) {
			t.Errorf("%s: the heavy caller got %v of %d requests", name, got, heavyRequests)
		}
	}
}

// The server responds only once every request has arrived.
func TestSlowResponseDelaysNoRequest(t *testing.T) {
	schedule := steady(rand.New(rand.NewPCG(1, 1)), 1, highRate, 10*time.Millisecond)
	var arrived sync.WaitGroup
	arrived.Add(len(schedule))
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		arrived.Done()
		arrived.Wait()
	}))
	defer server.Close()
	replica := &target{addr: server.Listener.Addr().String()}
	defer replica.close()
	if latencies, err := offer([]*target{replica}, schedule); err != nil || len(latencies) != len(schedule) {
		t.Errorf("got %d of %d responses: %v", len(latencies), len(schedule), err)
	}
}

func TestFallbacksFailTheCheck(t *testing.T) {
	testkit.RequireProgram(t, "redis-server")
	var d deployment
	defer d.kill()
	if err := d.start("strict", 1); err != nil {
		t.Fatal(err)
	}
	d.servers[0].Kill() // Redis
	if _, err := d.offer(wakeUp(1)); err != nil {
		t.Fatal(err)
	}
	if err := d.check(); err == nil || !strings.Contains(err.Error(), "made 1 of 1 decisions") {
		t.Errorf("got %v, want a fallback", err)
	}
}
