package stint_test

import (
	"encoding/binary"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/table"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// The floor of a take is what it cannot do without on this machine: one reading of the
// clock, one hash of the key, one lock with its unlock, and the cache line of the key's
// entry. The benchmarks here measure each alone and the whole take by turns of a fraction
// of a millisecond, so that all see the same machine, and report the medians in ns and the
// median of whole ÷ sum of the parts, by turns. docs/performance.md reads them.

// part is something a take consists of; it does it n times.
type part struct {
	name string
	run  func(n int)
}

// floor is how many of a benchmark's parts make up the floor: the first four.
const floor = 4

var sink uint64

// dissect times the parts by turns; the last is the whole take.
func dissect(b *testing.B, parts []part) {
	b.Helper()
	b.ReportAllocs()
	const turn = 2000
	times := make([][]float64, len(parts))
	var ratios []float64
	for b.Loop() {
		sum := 0.0
		for i, p := range parts {
			start := time.Now()
			p.run(turn)
			took := float64(time.Since(start)) / turn
			if times[i] = append(times[i], took); i < floor {
				sum += took
			}
		}
		ratios = append(ratios, times[len(parts)-1][len(ratios)]/sum)
	}
	sum := 0.0
	for i, p := range parts {
		ns := middle(times[i])
		if b.ReportMetric(ns, p.name+"-ns"); i < floor {
			sum += ns
		}
	}
	b.ReportMetric(sum, "floor-ns")
	b.ReportMetric(middle(ratios), "take/floor")
	b.ReportMetric(0, "ns/op")
}

// middle is the median of some numbers, which it sorts.
func middle(x []float64) float64 {
	slices.Sort(x)
	return x[len(x)/2]
}

// clock reads the clock as a node does.
func clock(n int) {
	for range n {
		sink += uint64(time.Since(began))
	}
}

var began = time.Now()

// handle is a limit of a table of its own, for its hash.
func handle(b *testing.B) (*table.Table, *table.Limit) {
	t := table.New(table.Config{Record: true})
	l, err := t.Define("plenty", table.Def{Kind: table.Bucket, Bucket: bucket.New(1e9, 1e9, 1e9), Shared: true})
	if err != nil {
		b.Fatal(err)
	}
	t.SetNodes(2)
	return t, l
}

// line is a cache line.
type line struct {
	n uint64
	_ [56]byte
}

// guarded is a lock beside which nothing lies.
type guarded struct {
	sync.Mutex
	_ [56]byte
}

// BenchmarkFloor is a take of one hot key: everything is in the nearest cache. Beside the
// floor it has what the bucket's arithmetic costs, and the table's part of the take.
func BenchmarkFloor(b *testing.B) {
	t, l := handle(b)
	var mu guarded
	var lines [1]line
	key, limit := "user:12345", bucket.New(1e9, 1e9, 1e9)
	var state bucket.State
	var run bucket.Run
	now := int64(time.Second)
	dissect(b, []part{
		{"clock", clock},
		{"hash", func(n int) {
			for range n {
				sink += l.Hash(key)
			}
		}},
		{"lock", func(n int) {
			for range n {
				if !mu.TryLock() {
					mu.Lock()
				}
				mu.Unlock()
			}
		}},
		{"line", func(n int) {
			for range n {
				lines[0].n++
			}
		}},
		{"together", func(n int) { // the four in one, as a take has them
			for range n {
				h, at := l.Hash(key), time.Since(began)
				if !mu.TryLock() {
					mu.Lock()
				}
				lines[0].n += h ^ uint64(at)
				mu.Unlock()
			}
		}},
		{"bare", bareAllow(1e9, 1e9)},
		{"arithmetic", func(n int) {
			for range n {
				now++
				left, _ := limit.Spend(&state, &run, now, 1)
				sink += uint64(left)
			}
		}},
		{"table", func(n int) {
			for range n {
				now++
				t.Take(l, 12345, now, 1)
			}
		}},
		{"take", nodetest.HotKey(benchPair(b).Limiter(nodetest.HighLimit))},
	})
}

// BenchmarkFloorRefused is a refused take of one hot key.
func BenchmarkFloorRefused(b *testing.B) {
	t, l := handle(b)
	var mu guarded
	var lines [1]line
	refusing := benchPair(b).Limiter(stint.PerDay(1).WithName("one"))
	refusing.Allow("user:12345")
	key := "user:12345"
	now := int64(time.Second)
	t.Take(l, 12345, now, 1e9)
	dissect(b, []part{
		{"clock", clock},
		{"hash", func(n int) {
			for range n {
				sink += l.Hash(key)
			}
		}},
		{"lock", func(n int) {
			for range n {
				if !mu.TryLock() {
					mu.Lock()
				}
				mu.Unlock()
			}
		}},
		{"line", func(n int) {
			for range n {
				lines[0].n++
			}
		}},
		{"table", func(n int) {
			for range n {
				t.Take(l, 12345, now, 1)
			}
		}},
		{"take", nodetest.HotKey(refusing)},
	})
}

// BenchmarkFloorMillionKeys is a take of one of a million keys, chosen at random: the
// line of the entry comes from memory, the lock and the heads of its shard from a farther
// cache. The hash includes making the key, as the take does.
func BenchmarkFloorMillionKeys(b *testing.B) {
	n, err := stint.Open(stint.Config{Bind: ":7946", Transport: memnet.New(1).Host(nodetest.IP(0))})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { n.Close(nodetest.Canceled()) })
	_, l := handle(b)
	locks, lines := make([]guarded, 1024), make([]line, nodetest.LiveKeys)
	buf, rnd := []byte("user:...."), uint64(1)
	random := func() uint64 {
		rnd = rnd*6364136223846793005 + 1442695040888963407
		return rnd >> 32
	}
	dissect(b, []part{
		{"clock", clock},
		{"hash", func(n int) {
			for range n {
				binary.LittleEndian.PutUint32(buf[5:], uint32(random()*nodetest.LiveKeys>>32))
				sink += l.Hash(string(buf))
			}
		}},
		{"lock", func(n int) {
			for range n {
				mu := &locks[random()>>22]
				if !mu.TryLock() {
					mu.Lock()
				}
				mu.Unlock()
			}
		}},
		{"line", func(n int) {
			for range n {
				lines[random()*nodetest.LiveKeys>>32].n++
			}
		}},
		{"together", func(n int) { // so that the line waits for the lock, and the next lock for it
			for range n {
				binary.LittleEndian.PutUint32(buf[5:], uint32(random()*nodetest.LiveKeys>>32))
				h, at := l.Hash(string(buf)), time.Since(began)
				mu := &locks[h>>54]
				if !mu.TryLock() {
					mu.Lock()
				}
				lines[h&(1<<32-1)*nodetest.LiveKeys>>32].n += uint64(at)
				mu.Unlock()
			}
		}},
		{"bare", bareAllow(1e9, 1e9)},
		{"take", millionKeys(b, n)},
	})
}
