//go:build linux

package perf_test

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// joinerEnv makes the test binary join the node at the given address for BenchmarkJoin.
const joinerEnv = "STINT_JOINER_OF"

// BenchmarkJoin measures how long a process takes to join a loopback node with a million
// keys, and the donor's latency at 20,000 random takes per second. The baseline is the
// preceding two seconds. One operation is one join. Timing starts after the grace period, as
// in BenchmarkFanOut.
func BenchmarkJoin(b *testing.B) {
	opened := time.Now()
	n, err := stint.Open(joinConfig("donor"))
	if err != nil {
		b.Fatal(err)
	}
	defer n.Close(nodetest.Canceled())
	l := n.Limiter(stint.PerDay(1_000_000).WithName("user"))
	key := []byte("user:....")
	take := func(i uint32, events int64) {
		binary.LittleEndian.PutUint32(key[5:], i)
		l.AllowN(string(key), events)
	}
	for i := range uint32(nodetest.LiveKeys) {
		take(i, 500_000)
	}
	rnd := rand.New(rand.NewPCG(1, 2))
	timed := func(until <-chan time.Time) (took []time.Duration) {
		tick := time.NewTicker(time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-until:
				slices.Sort(took)
				return took
			case <-tick.C:
			}
			for range 20 {
				i, start := rnd.Uint32N(nodetest.LiveKeys), time.Now()
				take(i, 1)
				took = append(took, time.Since(start))
			}
		}
	}
	time.Sleep(time.Until(opened.Add(gracePeriod)))
	var ready, calm, busy, worst []float64
	for b.Loop() {
		before := timed(time.After(2 * time.Second))
		done := make(chan time.Time, 1)
		lasted := make(chan time.Duration, 1)
		go func() {
			defer func() { done <- time.Time{} }()
			lasted <- timeJoin(b, n.Addr())
		}()
		meanwhile := timed(done)
		ready = append(ready, (<-lasted).Seconds())
		calm = append(calm, micros(before, 0.999))
		busy = append(busy, micros(meanwhile, 0.999))
		worst = append(worst, micros(meanwhile, 1))
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(slices.Max(ready), "ready-s-worst")
	b.ReportMetric(median(calm), "p99.9-µs-before")
	b.ReportMetric(median(busy), "p99.9-µs-joining")
	b.ReportMetric(slices.Max(worst), "max-µs-joining")
}

func micros(sorted []time.Duration, share float64) float64 {
	return float64(sorted[int(share*float64(len(sorted)-1))]) / 1e3
}

func joinConfig(name string) stint.Config {
	return stint.Config{Name: name, Bind: "127.0.0.1:0", Logger: quiet, MaxKeys: 2 * nodetest.LiveKeys, JoinTimeout: time.Minute}
}

// timeJoin runs a joining process and returns its time from Open to Ready.
func timeJoin(b *testing.B, addr string) (took time.Duration) {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), joinerEnv+"="+addr)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		b.Error(err)
		return 0
	}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		b.Error(err)
		return 0
	}
	keys, missing := 0, 0
	if _, err := fmt.Fscan(bufio.NewReader(out), &took, &keys, &missing); err != nil || keys < nodetest.LiveKeys*99/100 || missing > 0 {
		b.Errorf("the joining node has %d keys and %d missing parts, %v; want a million keys", keys, missing, err)
	}
	in.Close()
	cmd.Wait()
	return took
}

// runJoiner is the child process. It leaves the cluster when its input closes.
func runJoiner(addr string) {
	cfg := joinConfig("joiner")
	cfg.Join = []string{addr}
	start := time.Now()
	n, err := stint.Open(cfg)
	if err == nil {
		err = n.Ready(context.Background())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	s, took := n.Stats(), time.Since(start)
	fmt.Println(int64(took), s.Keys, s.Missing)
	io.Copy(io.Discard, os.Stdin)
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if err := n.Close(ctx); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
}
