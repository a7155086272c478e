//go:build linux

package perf_test

import (
	"fmt"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// BenchmarkOverrides measures a million overrides with 16-byte keys on three loopback nodes: the
// heap per override and node, and the time for a process to join. One operation is two joins,
// to this cluster and to one with the same usage but no overrides.
//
// With -benchtime 3x on two AMD EPYC cores, an override took 163 bytes if there were 100 distinct rates,
// and 207 if there were 100,000. The join took 7.3 and 7.6 times as long as without overrides. A longer
// key adds its extra length, up to 128 bytes.
func BenchmarkOverrides(b *testing.B) {
	limit := stint.PerDay(1_000_000).WithName("user")
	key := func(i int) string { return fmt.Sprintf("customer%08d", i) }
	opened := time.Now()
	plain, overridden := openThree(b), openThree(b)
	for _, nodes := range [][]*stint.Node{plain, overridden} {
		l := nodes[0].Limiter(limit)
		for i := range nodetest.LiveKeys {
			l.AllowN(key(i), 500_000)
		}
	}
	time.Sleep(time.Until(opened.Add(gracePeriod)))
	all := slices.Concat(plain, overridden)
	before := heapWhenIdle(b, all)
	for _, rates := range []int{100, 100_000} {
		b.Run(fmt.Sprint("rates=", rates), func(b *testing.B) {
			l := overridden[0].Limiter(limit)
			for i := range nodetest.LiveKeys {
				if err := l.SetOverride(b.Context(), key(i), stint.PerDay(int64(2_000_000+i%rates)), time.Time{}); err != nil {
					b.Fatal(err)
				}
			}
			bytes := (heapWhenIdle(b, all) - before) / 3 / nodetest.LiveKeys
			for _, n := range overridden {
				if got := n.Stats().Overrides; got != nodetest.LiveKeys {
					b.Fatalf("%s has %d overrides", n.Name(), got)
				}
			}
			var ratios, cpuRatios, seconds []float64
			for b.Loop() {
				without, cpuWithout := joinCost(b, plain[0])
				with, cpuWith := joinCost(b, overridden[0])
				cpuRatios = append(cpuRatios, cpuWith/cpuWithout)
				ratios, seconds = append(ratios, with/without), append(seconds, with)
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(bytes, "B/override")
			b.ReportMetric(median(seconds), "join-s")
			b.ReportMetric(median(ratios), "join-ratio")
			b.ReportMetric(median(cpuRatios), "join-cpu-ratio")
		})
	}
}

func median(of []float64) float64 {
	slices.Sort(of)
	return of[len(of)/2]
}

// joinCost returns the seconds that a join takes, and the processor time of all nodes for it.
func joinCost(b *testing.B, seed *stint.Node) (seconds, cpu float64) {
	used := func() (ns int64) {
		for _, who := range []int{syscall.RUSAGE_SELF, syscall.RUSAGE_CHILDREN} {
			var u syscall.Rusage
			if err := syscall.Getrusage(who, &u); err != nil {
				b.Fatal(err)
			}
			ns += u.Utime.Nano() + u.Stime.Nano()
		}
		return ns
	}
	runtime.GC()
	before := used()
	seconds = timeJoin(b, seed.Addr()).Seconds()
	return seconds, float64(used() - before)
}

func openThree(b *testing.B) (nodes []*stint.Node) {
	for i := range 3 {
		cfg := joinConfig(fmt.Sprint("n", i))
		if cfg.ProbeInterval = 2 * time.Second; i > 0 {
			cfg.Join = []string{nodes[0].Addr()}
		}
		n, err := stint.Open(cfg)
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { n.Close(nodetest.Canceled()) })
		if err := n.Ready(b.Context()); err != nil {
			b.Fatal(err)
		}
		nodes = append(nodes, n)
	}
	return nodes
}

// heapWhenIdle returns the live heap in bytes once the nodes have replicated everything.
func heapWhenIdle(b *testing.B, nodes []*stint.Node) float64 {
	testkit.Await(b, 5*time.Minute, "everything is replicated", func() bool {
		time.Sleep(500 * time.Millisecond)
		return !slices.ContainsFunc(nodes, func(n *stint.Node) bool { return n.Stats().LogBytes > 0 })
	})
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}
