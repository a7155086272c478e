// Package latency is the histogram for calls to the strict store and to peers.
package latency

import (
	"math"
	"sync/atomic"
	"time"
)

// A Bucket counts the calls that took at most UpTo.
type Bucket struct {
	UpTo  time.Duration
	Count int64
}

// bounds are the histogram's upper bounds. The last one fits every call.
var bounds = [...]time.Duration{
	100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond,
	10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond,
	100 * time.Millisecond, 250 * time.Millisecond, time.Second, math.MaxInt64,
}

// Histogram records call latencies. It is safe for concurrent use.
type Histogram struct {
	counts [len(bounds)]atomic.Int64
	sum    atomic.Int64
}

// Add records one call.
func (h *Histogram) Add(d time.Duration) {
	i := 0
	for d > bounds[i] {
		i++
	}
	h.counts[i].Add(1)
	h.sum.Add(int64(d))
}

// Buckets returns the cumulative counts.
func (h *Histogram) Buckets() []Bucket {
	buckets := make([]Bucket, len(h.counts))
	count := int64(0)
	for i := range h.counts {
		count += h.counts[i].Load()
		buckets[i] = Bucket{bounds[i], count}
	}
	return buckets
}

// Sum returns the total duration of all calls.
func (h *Histogram) Sum() time.Duration { return time.Duration(h.sum.Load()) }
