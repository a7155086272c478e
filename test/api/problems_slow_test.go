package api_test

import (
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// slowWarnings collects the logged warnings of a slow replica.
type slowWarnings struct {
	mu    sync.Mutex
	lines []string
}

func (w *slowWarnings) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if strings.Contains(string(line), "a replica is slow") {
		w.lines = append(w.lines, string(line))
	}
	return len(line), nil
}

func (w *slowWarnings) check(r *nodetest.Rig, want int, text string) {
	r.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.lines) != want || want > 0 && !strings.Contains(w.lines[0], text) {
		r.Errorf("logged %q, want %d warnings with %q", w.lines, want, text)
	}
}

func openWithSlowWarnings(r *nodetest.Rig) *[3]slowWarnings {
	logs := new([3]slowWarnings)
	for i := range logs {
		cfg := r.Config(i)
		cfg.Logger = slog.New(slog.NewTextHandler(&logs[i], nil))
		r.Open(cfg)
	}
	r.AwaitCluster(r.Nodes...)
	return logs
}

// runFor makes a take on each node at every interval.
func runFor(r *nodetest.Rig, total, interval time.Duration) {
	var takes sync.WaitGroup
	for i := range int(total / interval) {
		for _, n := range r.Nodes {
			takes.Go(func() { n.Allow(strconv.Itoa(i), stint.PerMinute(10).WithName("api")) })
		}
		time.Sleep(interval)
	}
	takes.Wait()
}

func TestSlowReplicaIsReportedOnce(t *testing.T) {
	for _, interval := range []time.Duration{50 * time.Millisecond, 15 * time.Second} {
		nodetest.Run(t, func(r *nodetest.Rig) {
			logs := openWithSlowWarnings(r)
			delayFromLast := func(f memnet.Faults) {
				r.Net.SetFaultsBetween(nodetest.IP(2), nodetest.IP(0), f)
				r.Net.SetFaultsBetween(nodetest.IP(2), nodetest.IP(1), f)
			}
			delayFromLast(memnet.Faults{Delay: 200 * time.Millisecond, Jitter: 200 * time.Millisecond})
			runFor(r, 15*time.Second, interval)
			logs[0].check(r, 1, "n2 responds")

			runFor(r, 30*time.Second, interval)
			for i, n := range r.Nodes[:2] {
				logs[i].check(r, 1, "n2 responds")
				if got := n.Problems(); len(got) != 1 || got[0].Kind != stint.ProblemLag || got[0].Peer != "n2" {
					r.Errorf("%s has %+v, want the lag of n2", n.Name(), got)
				}
			}
			if got := r.Nodes[2].Problems(); len(got) != 1 || got[0].Peer != "" {
				r.Errorf("the slow node has %+v, want one problem that blames no peer", got)
			}

			delayFromLast(memnet.Faults{Delay: time.Millisecond})
			runFor(r, 15*time.Second, interval)
			checkNoProblems(r, r.Nodes...)
		})
	}
}

func TestDistanceAndAPauseAreNotReportedAsSlow(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		distant := memnet.Faults{Delay: 150 * time.Millisecond, Jitter: 20 * time.Millisecond, Loss: 0.001}
		r.Net.SetFaults(distant)
		logs := openWithSlowWarnings(r)
		runFor(r, 30*time.Second, 50*time.Millisecond)
		r.Net.SetFaults(memnet.Faults{Delay: time.Second})
		runFor(r, time.Second, 50*time.Millisecond)
		r.Net.SetFaults(distant)
		runFor(r, 30*time.Second, 50*time.Millisecond)
		checkNoProblems(r, r.Nodes...)
		for i := range logs {
			logs[i].check(r, 0, "")
		}
	})
}
