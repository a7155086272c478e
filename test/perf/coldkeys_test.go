package perf_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// quiet keeps the warning about a missing cluster key out of the results.
var quiet = slog.New(slog.DiscardHandler)

// benchCluster opens size nodes on loopback and waits until they are connected.
func benchCluster(b *testing.B, size int, change ...func(*stint.Config)) (nodes []*stint.Node) {
	b.Helper()
	for i := range size {
		cfg := stint.Config{Name: fmt.Sprint("n", i), Bind: "127.0.0.1:0", Logger: quiet}
		if i > 0 {
			cfg.Join = []string{nodes[0].Addr()}
		}
		for _, f := range change {
			f(&cfg)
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

// BenchmarkColdKeys measures replication traffic, per node and per entry and including
// framing, when each of three loopback nodes takes from 10,000 new keys per second. A take
// that leaves fewer than 12 events is urgent and sent within 2 ms, in small batches; others
// wait for the sync interval. One operation is 1 ms.
func BenchmarkColdKeys(b *testing.B) {
	for _, text := range []string{"100/s", "10/min", "100/min algorithm=fixed-window", "10/min algorithm=sliding-log"} {
		b.Run(strings.ReplaceAll(text, " ", ","), func(b *testing.B) { coldKeys(b, text) })
	}
}

func coldKeys(b *testing.B, text string) {
	const size, rate = 3, 10_000
	limit, err := stint.ParseLimit(text + " mode=shared")
	if err != nil {
		b.Fatal(err)
	}
	nodes := benchCluster(b, size)
	out := func() (bytes int64) {
		for _, n := range nodes {
			for _, m := range n.Members() {
				bytes += m.BytesOut
			}
		}
		return bytes
	}
	limiters := make([]*stint.Limiter, size)
	for i, n := range nodes {
		limiters[i] = n.Limiter(limit.WithName("cold"))
	}
	taken := 0
	take := func(due int) {
		for ; taken < due; taken++ {
			for i := range limiters {
				limiters[i].Allow(fmt.Sprint("user:", i, ":", taken))
			}
		}
	}
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	start, before := time.Now(), out()
	for b.Loop() {
		<-tick.C
		take(int(time.Since(start).Seconds() * rate))
	}
	lasted := time.Since(start)
	for range 150 { // 1.5 sync intervals
		<-tick.C
	}
	testkit.Await(b, 10*time.Second, "all writes are acknowledged", func() bool {
		return nodetest.InSync(nodes[0]) && nodetest.InSync(nodes[1]) && nodetest.InSync(nodes[2])
	})
	bytes := float64(out() - before)
	b.ReportMetric(bytes/size/1e3/lasted.Seconds(), "kB/s/node")
	b.ReportMetric(bytes/float64(size*taken*(size-1)), "B/entry")
	b.ReportMetric(float64(taken)/lasted.Seconds(), "keys/s/node")
	b.ReportMetric(0, "ns/op")
}
