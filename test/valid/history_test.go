package valid_test

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/stint-go/stint"
)

// This file has what both bounds work on: the requests of a run, and a model of an exact limiter.

// These times are from docs/modes.md and docs/reference/strict.md.
const (
	gossipTime   = 110 * time.Millisecond // the sync interval, and the network's delay
	recoveryTime = 2 * time.Second        // until Redis has the usage of an outage
	healTime     = 5 * time.Second        // until the sides of a partition have each other's usage
	leaseTime    = time.Second
)

const (
	rounding   = 0.01                 // of an event: Redis counts time in microseconds
	clockError = 5 * time.Millisecond // moves a replica's windows, because it learns the cluster's time over the network
)

// A request is one take or hold, and its outcome.
type request struct {
	stint.Decision
	start, end time.Time
	released   time.Time // when the caller released its slots, if it did
	replica    int
}

// exact reports whether Redis or an owner has decided q.
func (q request) exact() bool { return q.Source == stint.SourceStrict || q.Source == stint.SourceOwner }

// A run is a scenario, with what happened in its fault.
type run struct {
	scenario
	began, ended time.Time
	copied       time.Time  // when the state was saved that the fault brings back, if it does
	held         []heldCall // by a pause of Redis
}

// during reports whether q overlaps the fault, or the given time after it.
func (r run) during(q request, after time.Duration) bool {
	return q.end.After(r.began.Add(-gossipTime)) && q.start.Before(r.ended.Add(after))
}

// history lists the requests of c that explain the one at the given time. Times count from the start of the fault.
func (r run) history(c *caller, at time.Time) string {
	var b strings.Builder
	for _, q := range c.requests {
		if q.start.After(at.Add(-2*r.per)) && !q.start.After(at) {
			fmt.Fprintf(&b, "\n%.3fs (%s) replica %d took %v: source %v, allowed %v, remaining %d",
				q.start.Sub(r.began).Seconds(), q.start.Format("04:05.000"), q.replica, q.end.Sub(q.start),
				q.Source, q.OK, q.Remaining)
		}
	}
	return b.String()
}

func isBucket(l stint.Limit) bool {
	return l.Calendar != stint.CalendarDay && (l.Algorithm == stint.TokenBucket || l.Algorithm == stint.LeakyBucket)
}

// refillTime returns the time in which a bucket regains one event.
func refillTime(l stint.Limit) time.Duration { return l.Per / time.Duration(l.Events) }

// usage returns how much of l the events at the given times, oldest first, use up at now. A bucket's usage can exceed
// the limit only if debt is set.
func usage(l stint.Limit, times []time.Time, now time.Time, debt bool) int {
	if isBucket(l) {
		var full time.Time // when the bucket will have refilled
		for _, t := range times {
			left := max(full.Sub(t), 0) + refillTime(l)
			if !debt {
				left = min(left, l.Per)
			}
			full = t.Add(left)
		}
		return int(math.Ceil(float64(max(full.Sub(now), 0))/float64(refillTime(l)) - rounding))
	}

	var used float64
	for _, t := range times {
		used += weight(l, t, now)
	}
	return int(used) // a sliding window rounds down
}

// weight returns how much an event at t counts at now, under a limit that is no bucket.
func weight(l stint.Limit, t, now time.Time) float64 {
	from := now.Truncate(l.Per)
	switch {
	case l.Calendar == stint.CalendarDay:
		from = now.Truncate(24 * time.Hour)
	case l.Algorithm == stint.Concurrency:
		from = now.Add(-slotTime)
	case l.Algorithm == stint.SlidingLog:
		from = now.Add(-l.Per)
	case l.Algorithm == stint.SlidingWindow && t.Before(from) && !t.Before(from.Add(-l.Per)):
		return 1 - float64(now.Sub(from))/float64(l.Per)
	}
	if t.Before(from) {
		return 0
	}
	return 1
}
