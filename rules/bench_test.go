package rules

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
)

// tenThousand is a file of 10,000 limits and as many routes.
func tenThousand(rate int) string {
	var b strings.Builder
	b.WriteString("limits:\n")
	for i := range MaxLimits {
		fmt.Fprintf(&b, "  limit-%d: %d/min burst=%d\n", i, rate, 2*rate)
	}
	b.WriteString("routes:\n")
	for i := range MaxRoutes {
		fmt.Fprintf(&b, "  POST /api/v1/r%d/{id}: {limits: [limit-%d], cost: 2, key: [caller, route]}\n", i, i)
	}
	return b.String()
}

// BenchmarkReload10k changes 10,000 limits that are in use, on a standalone and a clustered
// node. It reports the reload time and the slowest concurrent take. As a baseline for a busy
// machine, it also reports the slowest take without a reload.
func BenchmarkReload10k(b *testing.B) {
	b.Run("standalone", func(b *testing.B) { reload10k(b, stint.Config{MaxLimits: 2 * MaxLimits}) })
	b.Run("cluster", func(b *testing.B) {
		reload10k(b, stint.Config{MaxLimits: 2 * MaxLimits, Bind: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)})
	})
}

func reload10k(b *testing.B, cfg stint.Config) {
	n := alone(b, cfg)
	path := filepath.Join(b.TempDir(), "rules.yaml")
	write(b, path, tenThousand(1000))
	l, err := Open(n, path, nil)
	if err != nil {
		b.Fatal(err)
	}
	var reloading, spinning time.Duration
	b.ResetTimer()
	for i := range b.N {
		b.StopTimer()
		write(b, path, tenThousand(1001+i%2))
		b.StartTimer()
		start := time.Now()
		reloading = max(reloading, slowest(l, func() {
			if changed, err := l.Reload(); err != nil || !changed {
				b.Fatal(changed, err)
			}
		}))
		b.StopTimer()
		end := time.Now().Add(time.Since(start))
		spinning = max(spinning, slowest(l, func() {
			for time.Now().Before(end) {
			}
		}))
		b.StartTimer()
	}
	b.ReportMetric(float64(reloading.Microseconds()), "µs-slowest-take")
	b.ReportMetric(float64(spinning.Microseconds()), "µs-slowest-without-reload")
}

// slowest is the longest that a request was decided on while f ran.
func slowest(l *Live, f func()) (most time.Duration) {
	stop, ready := make(chan struct{}), make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		r := ask("POST /api/v1/r77/x", "192.0.2.1:5")
		for i := 0; ; i++ {
			select {
			case <-stop:
				return
			default:
			}
			from := time.Now()
			a := l.Decide(r, Caller{}).Asks[0]
			a.Limiter.AllowN(a.Key, a.N)
			if most = max(most, time.Since(from)); i == 100 {
				close(ready)
			}
		}
	})
	<-ready
	f()
	close(stop)
	wg.Wait()
	return most
}

func BenchmarkDecide(b *testing.B) {
	s, err := Load("testdata/example.yaml")
	if err != nil {
		b.Fatal(err)
	}
	r := ask("POST /api/search", "192.0.2.1:5", "X-Api-Key: acme")
	if v := s.Decide(r, Caller{}); !slices.ContainsFunc(v.Asks, func(a httplimit.Ask) bool { return a.Limit.Name == "search["+digest("acme")+"]" }) {
		b.Fatal(summary(v))
	}
	b.ReportAllocs()
	for b.Loop() {
		s.Decide(r, Caller{})
	}
}
