package bench

import (
	"context"
	"fmt"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stint-go/stint/bench/internal/result"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// slice is how long a peer has in a round.
const slice = 400 * time.Millisecond

// BenchmarkRedis gives each peer that asks Redis a slice in turn, b.N rounds. It reports of
// each the median takes a second, p50 in µs, and a take's bytes on the wire and µs of processor,
// its own and Redis's; and of Stint the median ratios within a round: its p50 to that of the
// bare loop, and to redis_rate its takes a second and those that a second of processor makes,
// which hardly mind what else the machine does.
func BenchmarkRedis(b *testing.B) {
	for _, callers := range []int{1, 32, 256} {
		b.Run(fmt.Sprint("callers=", callers), func(b *testing.B) {
			server := redistest.Start(b)
			takes := make([]Take, len(onRedis))
			for i, p := range onRedis {
				takes[i] = p.Open(b, server.Addr(), callers, wide)
				measure(b, takes[i], callers, slice/2)
			}
			b.ResetTimer()
			rounds := make([]round, b.N)
			for r := range rounds {
				rounds[r] = newRound()
				for i := range onRedis { // another goes first each time
					i = (i + r) % len(onRedis)
					bytes, cpu := wire(server), busy(b, server)
					got := measure(b, takes[i], callers, slice)
					cpu, bytes = busy(b, server)-cpu, wire(server)-bytes
					rounds[r].note(onRedis[i].Name, got, float64(bytes)/float64(got.n), float64(cpu.Microseconds())/float64(got.n))
				}
			}
			report(b, rounds)
		})
	}
}

// wire is how many bytes the server has read and written.
func wire(s *redistest.Server) (n int64) {
	for _, field := range []string{"total_net_input_bytes", "total_net_output_bytes"} {
		bytes, _ := strconv.ParseInt(s.Info(field, "INFO", "stats"), 10, 64)
		n += bytes
	}
	return n
}

// busy is how long this process and the server have had a processor.
func busy(b *testing.B, s *redistest.Server) time.Duration {
	var own syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &own); err != nil {
		b.Fatal(err)
	}
	all := own.Utime.Nano() + own.Stime.Nano()
	for _, field := range []string{"used_cpu_user", "used_cpu_sys"} {
		seconds, _ := strconv.ParseFloat(s.Info(field, "INFO", "cpu"), 64)
		all += int64(seconds * 1e9)
	}
	return time.Duration(all)
}

// A round is what each peer, by its name, showed in its slice.
type round struct{ rate, p50, bytes, cpu map[string]float64 }

func newRound() round {
	return round{map[string]float64{}, map[string]float64{}, map[string]float64{}, map[string]float64{}}
}

func (r round) note(peer string, got speed, bytes, cpu float64) {
	r.rate[peer], r.p50[peer], r.bytes[peer], r.cpu[peer] = got.rate, got.p50, bytes, cpu
}

func report(b *testing.B, rounds []round) {
	over := func(f func(round) float64) float64 {
		x := make([]float64, len(rounds))
		for i, r := range rounds {
			x[i] = f(r)
		}
		return result.Median(x)
	}
	for _, p := range onRedis {
		b.ReportMetric(over(func(r round) float64 { return r.rate[p.Name] }), p.Name+"-takes/s")
		b.ReportMetric(over(func(r round) float64 { return r.p50[p.Name] / 1000 }), p.Name+"-p50-µs")
		b.ReportMetric(over(func(r round) float64 { return r.bytes[p.Name] }), p.Name+"-B/take")
		b.ReportMetric(over(func(r round) float64 { return r.cpu[p.Name] }), p.Name+"-cpu-µs/take")
	}
	b.ReportMetric(over(func(r round) float64 { return r.p50["stint"] / r.p50["bare"] }), "p50/bare")
	b.ReportMetric(over(func(r round) float64 { return r.rate["stint"] / r.rate["redis_rate"] }), "rate/redis_rate")
	b.ReportMetric(over(func(r round) float64 { return r.cpu["redis_rate"] / r.cpu["stint"] }), "takes-a-cpu-s/redis_rate")
	b.ReportMetric(0, "ns/op")
}

// Each peer admits what its limit holds and refuses the rest: what is measured limits.
func TestPeersLimit(t *testing.T) {
	server := redistest.Start(t)
	for _, p := range onRedis {
		if p.Name == bareEmpty.Name {
			continue
		}
		t.Run(p.Name, func(t *testing.T) {
			take := p.Open(t, server.Addr(), 1, 100)
			admitted := 0
			for range 150 {
				ok, err := take(context.Background(), p.Name)
				if err != nil {
					t.Fatal(err)
				}
				if ok {
					admitted++
				}
			}
			if admitted != 100 {
				t.Errorf("%d admitted of 150, want 100", admitted)
			}
		})
	}
}
