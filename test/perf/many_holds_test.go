package perf_test

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/stinttest"
)

// BenchmarkDeniedHold measures a denial by a budget that open holds have filled.
func BenchmarkDeniedHold(b *testing.B) {
	for _, open := range []int64{100, 1000, 10_000} {
		b.Run(fmt.Sprint(open), func(b *testing.B) {
			l := stinttest.Node(b).Limiter(stint.Limit{Events: open, Per: 365 * 24 * time.Hour, Name: "tokens"})
			hold := func(want bool) {
				if h, err := l.Hold(b.Context(), "all", 1, time.Hour); err != nil || h.OK != want {
					b.Fatal(h, err)
				}
			}
			for range open {
				hold(true)
			}
			for b.Loop() {
				hold(false)
			}
		})
	}
}

// BenchmarkJoinBesideHolds measures for how long a join delays a call that needs the lock of either node.
// The holds are the slots of open connections, which belong to many callers or to one.
func BenchmarkJoinBesideHolds(b *testing.B) {
	for _, size := range []struct{ holds, keys int }{{900, 900}, {9000, 9000}, {90_000, 90_000}, {9000, 1}} {
		b.Run(fmt.Sprint(size.holds, "/keys=", size.keys), func(b *testing.B) {
			var stalls, joins time.Duration
			for b.Loop() {
				stall, took := joinBesideHolds(b, size.holds, size.keys)
				stalls, joins = stalls+stall, joins+took
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(1000*stalls.Seconds()/float64(b.N), "stall-ms")
			b.ReportMetric(1000*joins.Seconds()/float64(b.N), "join-ms")
		})
	}
}

func joinBesideHolds(b *testing.B, holds, keys int) (longestStall, took time.Duration) {
	network := memnet.New(1)
	open := func(host string, seeds ...string) *stint.Node {
		node, err := stint.Open(stint.Config{Bind: ":7946", Join: seeds, Transport: network.Host(host), Logger: quiet})
		if err != nil {
			b.Fatal(err)
		}
		return node
	}
	donor := open("10.0.0.1")
	defer donor.Close(nodetest.Canceled())
	connections := donor.Limiter(stint.Concurrent(int64(holds)).WithName("connections"))
	for i := range holds {
		if h, err := connections.Hold(b.Context(), fmt.Sprint("caller", i%keys), 1, time.Hour); err != nil || !h.OK {
			b.Fatal(h, err)
		}
	}
	runtime.GC()

	start, joiner := time.Now(), open("10.0.0.2", "10.0.0.1:7946")
	defer joiner.Close(nodetest.Canceled())
	ready := make(chan error, 1)
	go func() { ready <- joiner.Ready(b.Context()) }()
	for len(ready) == 0 {
		for _, node := range []*stint.Node{donor, joiner} {
			asked := time.Now()
			node.Members()
			longestStall = max(longestStall, time.Since(asked))
		}
		time.Sleep(200 * time.Microsecond)
	}
	if err := <-ready; err != nil {
		b.Fatal(err)
	}
	return longestStall, time.Since(start)
}
