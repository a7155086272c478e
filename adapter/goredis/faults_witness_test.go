package goredis

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit/redistest"
)

const (
	witnessEvery = 100 * time.Millisecond
	witnessSlack = 100 * time.Millisecond // by which a round may be late without counting as a stall
)

// A witness measures stalls: the time in which this process gets no reply from the servers that a test
// leaves running. It uses neither Stint nor a Redis client, so their faults do not count as stalls.
//
// A busy machine can keep Redis or the test from running for seconds. A client cannot tell that from a
// hung shard, and is right to stop using it. The test's promises therefore apply to the time between stalls.
type witness struct {
	mu     sync.Mutex
	due    time.Time // of the current round
	stalls []stall   // those that have ended
}

type stall struct{ from, to time.Time }

// startWitness pings the servers in rounds until the test ends.
func startWitness(t *testing.T, servers []*redistest.Server) *witness {
	start := time.Now()
	w := &witness{due: start.Add(witnessEvery + witnessSlack)}
	var running sync.WaitGroup
	running.Go(func() { w.run(t.Context(), addrs(servers)) })
	t.Cleanup(func() {
		running.Wait()
		t.Logf("the machine stalled for %v", w.stalledSince(start).Round(time.Millisecond))
	})
	return w
}

func (w *witness) run(ctx context.Context, addrs []string) {
	for ctx.Err() == nil {
		time.Sleep(witnessEvery)
		for _, addr := range addrs {
			_, _ = redistest.Ask(addr, "PING") // only its duration matters
		}
		w.endRound()
	}
}

func (w *witness) endRound() {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	if now.After(w.due) {
		w.stalls = append(w.stalls, stall{w.due, now})
	}
	w.due = now.Add(witnessEvery + witnessSlack)
}

// stalledSince returns how much of the time since start was in stalls, including one that has not ended.
func (w *witness) stalledSince(start time.Time) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	total := stall{w.due, time.Now()}.after(start)
	for _, s := range w.stalls {
		total += s.after(start)
	}
	return total
}

// after returns the length of the part of s that follows start.
func (s stall) after(start time.Time) time.Duration {
	return max(min(s.to.Sub(s.from), s.to.Sub(start)), 0)
}

// excusesFallback reports whether a client may have given up on a running shard. It does so when a probe
// has had no reply for two seconds, and then needs up to two more to close its circuit.
func (w *witness) excusesFallback() bool {
	return w.stalledSince(time.Now().Add(-5*time.Second)) > time.Second
}

// poll reports whether cond becomes true within limit, not counting up to faultPatience of stalls.
func (w *witness) poll(limit time.Duration, cond func() bool) (held bool) {
	start := time.Now()
	pollSlowly(limit+faultPatience, func() bool {
		held = cond()
		return held || time.Since(start)-w.stalledSince(start) > limit
	})
	return held
}
