package strictmode

import (
	"time"

	"github.com/stint-go/stint/internal/latency"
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
	Latency     []latency.Bucket
	LatencySum  time.Duration
}

// Stats returns the current counters.
func (c *Coordinator) Stats() Stats {
	s := Stats{
		CircuitOpen: c.state().Open(), Dropped: c.dropped.Load(),
		Latency: c.latency.Buckets(), LatencySum: c.latency.Sum(),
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
		Exact: p.Strict && p.Near == 0 && !l.c.state().Open(),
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
