package main

import (
	"fmt"
	"net/http"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stint-go/stint/bench/internal/result"
	"github.com/stint-go/stint/internal/testkit"
)

func TestMain(m *testing.M) {
	serveReplicaIfChild()
	m.Run()
}

func runScenario(tb testing.TB, s scenario, p plan, log *result.Log) {
	tb.Helper()
	if s.redis {
		testkit.RequireProgram(tb, "redis-server")
	}
	if err := s.run(p, log); err != nil {
		tb.Fatal(err)
	}
}

func TestSmoke(t *testing.T) {
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			var log result.Log
			runScenario(t, s, quick, &log)
			rows := result.Rows(log.Rows())
			if !slices.Contains(rows.Peers(), s.subject) {
				t.Errorf("got no result for %s", s.subject)
			}
			for _, row := range rows {
				if runtime.GOOS == "linux" && !(row.Value > 0) { // elsewhere, CPU time and memory read as zero
					t.Errorf("got %+v, want a positive value", row)
				}
			}
		})
	}
}

// The timed requests are all allowed, so they would not reveal a service that counts nothing.
func TestEverySystemEnforcesTheLimits(t *testing.T) {
	testkit.RequireProgram(t, "redis-server")
	client, user := clientLimit, userLimit
	t.Cleanup(func() { clientLimit, userLimit = client, user })
	clientLimit.Events, userLimit.Events = 600, 100 // rates that a test can reach
	for _, system := range guideSystems {
		t.Run(system.name, func(t *testing.T) {
			t.Parallel()
			var d deployment
			defer d.close()
			if err := system.start(&d); err != nil {
				t.Fatal(err)
			}
			s, h := newSender(), d.handlers[0]
			check := func(rule string, events int64, per time.Duration, send func(i int) int) {
				start, allowed := time.Now(), int64(0)
				for allowed < 2*events && send(int(allowed)) != http.StatusTooManyRequests {
					allowed++
				}
				refilled := events * int64(time.Since(start)) / int64(per)
				// redis_rate's floating-point time can lose the last event.
				if allowed < events-1 || allowed > events+refilled {
					t.Errorf("%s: allowed %d, want %d and at most %d refilled", rule, allowed, events, refilled)
				}
			}
			check("login", loginLimit.Events, loginLimit.Per, func(i int) int { return s.login(h, newCaller(0, "free"), fmt.Sprint("wrong-", i)) })
			check("user", userLimit.Events, userLimit.Per, func(int) int { return s.get(h, newCaller(1, "pro")) })
			check("client", clientLimit.Events, clientLimit.Per, func(i int) int {
				c := newCaller(2+i, "free")
				c.address = "192.0.2.1"
				return s.get(h, c)
			})
		})
	}
}

// BenchmarkService reports the medians of each scenario. One iteration is all its interleaved rounds.
func BenchmarkService(b *testing.B) {
	for _, s := range scenarios {
		b.Run(s.name, func(b *testing.B) {
			var log result.Log
			for b.Loop() {
				runScenario(b, s, usual, &log)
			}
			b.ReportMetric(0, "ns/op")
			for _, row := range log.Rows() {
				b.ReportMetric(row.Value, row.Peer+"-"+row.Metric+"-"+row.Unit)
			}
		})
	}
}
