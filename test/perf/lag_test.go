package perf_test

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// quiet keeps the warning about a missing cluster key out of the results.
var quiet = slog.New(slog.DiscardHandler)

// benchCluster opens size nodes on loopback and waits until they are connected.
func benchCluster(b *testing.B, size int) (nodes []*stint.Node) {
	b.Helper()
	for i := range size {
		cfg := stint.Config{Name: fmt.Sprint("n", i), Bind: "127.0.0.1:0", Logger: quiet}
		if i > 0 {
			cfg.Join = []string{nodes[0].Addr()}
		}
		n, err := stint.Open(cfg)
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { n.Close(nodetest.Canceled()) })
		nodes = append(nodes, n)
	}
	testkit.Await(b, 20*time.Second, "the cluster has formed", func() bool {
		for _, n := range nodes {
			if n.Stats().Nodes != size || n.Ready(nodetest.Canceled()) != nil || !nodetest.InSync(n) {
				return false
			}
		}
		return true
	})
	return nodes
}

// BenchmarkReplicationLag measures the lag among five loopback nodes, for a key with fewer
// than 2·N events left (sent immediately) and a key far from its limit (sent within the sync
// interval). One operation is one take, at a random time and between random nodes. Results
// include a polling delay of about 50 µs.
func BenchmarkReplicationLag(b *testing.B) {
	const size = 5
	nodes := benchCluster(b, size)
	for _, bc := range []struct {
		name  string
		limit stint.Limit
		fresh int64 // events consumed beforehand
		each  int   // takes per key
		pause time.Duration
	}{
		{"near-limit", stint.Limit{Name: "near", Events: 1, Per: 24 * time.Hour, Burst: 1000}, 990, 9, 20 * time.Millisecond},
		{"far-from-limit", stint.Limit{Name: "far", Events: 1, Per: time.Hour, Burst: 500_000}, 0, 100, 100 * time.Millisecond},
	} {
		b.Run(bc.name, func(b *testing.B) {
			rnd := rand.New(rand.NewPCG(1, 2))
			var took []time.Duration
			key, left := "", bc.limit.Burst
			for b.Loop() {
				if i := len(took); i%bc.each == 0 {
					key, left = fmt.Sprint("user:", rand.Uint64()), bc.limit.Burst-bc.fresh // the nodes outlive a run of -count
					nodes[0].AllowN(key, bc.limit, bc.fresh)
					testkit.Await(b, 10*time.Second, "all know the key", func() bool {
						return !slices.ContainsFunc(nodes, func(n *stint.Node) bool { return n.Peek(key, bc.limit).Remaining != left })
					})
				}
				from := rnd.IntN(size)
				to := (from + 1 + rnd.IntN(size-1)) % size
				time.Sleep(time.Duration(rnd.Int64N(int64(bc.pause))))
				start := time.Now()
				if !nodes[from].Allow(key, bc.limit).OK {
					b.Fatal("denied, with events left")
				}
				for left--; nodes[to].Peek(key, bc.limit).Remaining != left; time.Sleep(50 * time.Microsecond) {
					if time.Since(start) > 10*time.Second {
						testkit.Overloaded(b, "not replicated within 10 s")
					}
				}
				took = append(took, time.Since(start))
			}
			reportTimes(b, took)
		})
	}
}

// reportTimes reports the median, 99th percentile and maximum.
func reportTimes(b *testing.B, took []time.Duration) {
	slices.Sort(took)
	at := func(share float64) float64 { return took[int(share*float64(len(took)-1))].Seconds() * 1e3 }
	b.ReportMetric(at(0.5), "p50-ms")
	b.ReportMetric(at(0.99), "p99-ms")
	b.ReportMetric(at(1), "max-ms")
}
