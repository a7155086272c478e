package stint_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/time/rate"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// These benchmarks compare a take with Allow on a single x/time/rate limiter. Read the
// stint/xtimerate ratio within one run; make bench-go does several runs. Unless stated
// otherwise, the node replicates to a peer in the same process.

// benchPair opens two connected nodes on an in-memory network and returns the first.
func benchPair(b *testing.B) *stint.Node {
	b.Helper()
	net := memnet.New(1)
	open := func(i int, join ...string) *stint.Node {
		n, err := stint.Open(stint.Config{Name: fmt.Sprint("n", i), Bind: ":7946", Join: join, Transport: net.Host(nodetest.IP(i))})
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { n.Close(nodetest.Canceled()) })
		return n
	}
	first := open(0)
	if err := open(1, nodetest.Addr(0)).Ready(context.Background()); err != nil {
		b.Fatal(err)
	}
	return first
}

// compare benchmarks two functions that each take n events. It runs each alone, then
// interleaves them and reports the median ratio, which is insensitive to other load.
func compare(b *testing.B, goroutines int, stint, bare func(n int)) {
	run := func(take func(n int), n int) {
		var all sync.WaitGroup
		for range goroutines - 1 {
			all.Go(func() { take(n / goroutines) })
		}
		take(n / goroutines)
		all.Wait()
	}
	b.Run("xtimerate", func(b *testing.B) {
		b.ReportAllocs()
		run(bare, b.N)
	})
	b.Run("stint", func(b *testing.B) {
		b.ReportAllocs()
		run(stint, b.N)
	})
	b.Run("ratio", func(b *testing.B) {
		const turn = 20_000
		var ratios []float64
		for b.Loop() {
			start := time.Now()
			run(bare, turn)
			middle := time.Now()
			run(stint, turn)
			ratios = append(ratios, float64(time.Since(middle))/float64(middle.Sub(start)))
		}
		slices.Sort(ratios)
		b.ReportMetric(ratios[len(ratios)/2], "stint/xtimerate")
	})
}

// bareAllow returns a function that calls Allow n times on an x/time/rate limiter.
func bareAllow(r rate.Limit, burst int) func(n int) {
	l := rate.NewLimiter(r, burst)
	return func(n int) {
		for range n {
			l.Allow()
		}
	}
}

// One hot key, one goroutine.
func BenchmarkHotKey(b *testing.B) {
	compare(b, 1, nodetest.HotKey(benchPair(b).Limiter(nodetest.HighLimit)), bareAllow(1e9, 1e9))
}

// One hot key, passing the Limit on every call.
func BenchmarkHotKeyByLimit(b *testing.B) {
	n := benchPair(b)
	compare(b, 1, func(times int) {
		for range times {
			n.Allow("user:12345", nodetest.HighLimit)
		}
	}, bareAllow(1e9, 1e9))
}

// One hot key, on all cores.
func BenchmarkHotKeyParallel(b *testing.B) {
	compare(b, runtime.GOMAXPROCS(0), nodetest.HotKey(benchPair(b).Limiter(nodetest.HighLimit)), bareAllow(1e9, 1e9))
}

// One exhausted key, on all cores.
func BenchmarkRefusedParallel(b *testing.B) {
	l := benchPair(b).Limiter(stint.PerDay(1).WithName("one"))
	l.Allow("user:12345")
	compare(b, runtime.GOMAXPROCS(0), nodetest.HotKey(l), bareAllow(1e-9, 1))
}

// Uniform access to a million keys from one goroutine. Takes are flushed to the replication
// log, but there is no peer.
func BenchmarkMillionKeys(b *testing.B) {
	n, err := stint.Open(stint.Config{Bind: ":7946", Transport: memnet.New(1).Host(nodetest.IP(0))})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { n.Close(nodetest.Canceled()) })
	compare(b, 1, millionKeys(b, n), bareAllow(1e9, 1e9))
}

// Like BenchmarkMillionKeys, with a peer on the same cores that applies millions of entries
// per second.
func BenchmarkMillionKeysTold(b *testing.B) {
	compare(b, 1, millionKeys(b, benchPair(b)), bareAllow(1e9, 1e9))
}

// millionKeys fills the table and returns a function that takes from random keys. It builds
// each key in place, because loading one of a million strings costs as much as the take.
func millionKeys(b *testing.B, n *stint.Node) func(n int) {
	l := n.Limiter(stint.PerDay(1_000_000).WithName("user"))
	buf := []byte("user:....")
	take := func(i uint64, events int64) {
		binary.LittleEndian.PutUint32(buf[5:], uint32(i))
		l.AllowN(string(buf), events)
	}
	for i := range uint64(nodetest.LiveKeys) {
		take(i, 100_000)
	}
	b.Cleanup(func() {
		if got := n.Stats().Keys; got < nodetest.LiveKeys*99/100 {
			b.Errorf("%d keys live at the end, want a million", got)
		}
	})
	rnd := rand.New(rand.NewPCG(1, 2))
	return func(times int) {
		for range times {
			take(rnd.Uint64()%nodetest.LiveKeys, 1)
		}
	}
}
