package strictmode

import (
	"sync/atomic"
	"time"

	"github.com/stint-go/stint/internal/saturate"
)

// Stats is a snapshot of a Coordinator's counters. See stint.StrictStats.
type Stats struct {
	CircuitOpen bool
	Failures    [NumCauses]int64
	Fallbacks   [NumFailures]int64
	Pending     int64
	PendingKeys int
	Dropped     int64
	Latency     []LatencyBucket
	LatencySum  time.Duration
}

// Stats returns the current counters.
func (c *Coordinator) Stats() Stats {
	s := Stats{
		CircuitOpen: c.state().open(), Dropped: c.dropped.Load(),
		Latency: c.latency.buckets(), LatencySum: time.Duration(c.latency.sum.Load()),
	}
	s.Pending, s.PendingKeys = c.pendingTotal()
	for i := range c.failures {
		s.Failures[i] = c.failures[i].Load()
	}
	for _, l := range c.strictLimits() {
		for i := range l.byFallback {
			o := &l.byFallback[i]
			s.Fallbacks[i] = saturate.Add(s.Fallbacks[i], saturate.Add(o.allowed.Load(), o.denied.Load()))
		}
	}
	return s
}

func (c *Coordinator) pendingTotal() (events int64, keys int) {
	for _, l := range c.strictLimits() {
		n, k := l.pending.sum()
		events, keys = saturate.Add(events, n), keys+k
	}
	return events, keys
}

// LimitStats counts the events of one limit.
type LimitStats struct {
	BackendAllowed, BackendDenied   int64
	FallbackAllowed, FallbackDenied int64

	ExtraDenied int64 // denials from any source that the table has not counted
	Exact       bool  // the backend currently decides every request
}

// Stats returns the limit's current counters.
func (l *Limit) Stats() LimitStats {
	p := l.policy.Load()
	s := LimitStats{
		BackendAllowed: l.byBackend.allowed.Load(), BackendDenied: l.byBackend.denied.Load(),
		Exact: p.Strict && p.Near == 0 && !l.c.state().open(),
	}
	s.ExtraDenied = saturate.Add(s.BackendDenied, l.deniedByPeek.Load())
	for i := range l.byFallback {
		denied := l.byFallback[i].denied.Load()
		s.FallbackAllowed = saturate.Add(s.FallbackAllowed, l.byFallback[i].allowed.Load())
		s.FallbackDenied = saturate.Add(s.FallbackDenied, denied)
		if Failure(i) != FailPeers {
			s.ExtraDenied = saturate.Add(s.ExtraDenied, denied)
		}
	}
	return s
}

// outcomes counts events by decision.
type outcomes struct{ allowed, denied saturate.Counter }

func (o *outcomes) add(allowed bool, n int64) {
	if allowed {
		o.allowed.Add(n)
	} else {
		o.denied.AddRequest(n)
	}
}

// A LatencyBucket counts the calls that took at most UpTo.
type LatencyBucket struct {
	UpTo  time.Duration
	Count int64
}

// latencyBounds are the histogram's upper bounds. A final bucket is unbounded.
var latencyBounds = [...]time.Duration{
	100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond,
	10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond,
	100 * time.Millisecond, 250 * time.Millisecond, time.Second,
}

// histogram records call latencies.
type histogram struct {
	counts [len(latencyBounds) + 1]atomic.Int64
	sum    atomic.Int64
}

func (h *histogram) add(d time.Duration) {
	i := 0
	for i < len(latencyBounds) && d > latencyBounds[i] {
		i++
	}
	h.counts[i].Add(1)
	h.sum.Add(int64(d))
}

// buckets returns the cumulative counts.
func (h *histogram) buckets() []LatencyBucket {
	buckets := make([]LatencyBucket, len(h.counts))
	count := int64(0)
	for i := range h.counts {
		count += h.counts[i].Load()
		buckets[i] = LatencyBucket{forever, count}
		if i < len(latencyBounds) {
			buckets[i].UpTo = latencyBounds[i]
		}
	}
	return buckets
}
