package valid_test

import (
	"math"
	"time"

	"github.com/stint-go/stint"
)

// The bound on an abusive caller: each request that it was allowed must fit in the limit, beside all earlier ones
// that the manual promises to count by then. A bound on the total would let a debt in one period hide a gain in another.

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

// A grant is a request that was allowed.
type grant struct {
	start, end time.Time
	replica    int
	source     stint.Source
}

// A run is a scenario, with the times of its fault.
type run struct {
	scenario
	began, ended time.Time
}

// excess returns the most events by which one of c's grants exceeded the bound, and when it did.
func (r run) excess(c *caller) (most int, at time.Time) {
	for i, g := range c.grants {
		limit := c.limit
		limit.Events = events
		if r.fault.name == "raise" && g.end.After(r.began) {
			limit.Events *= 2
		}

		var counted []time.Time
		for _, earlier := range c.grants[:i] {
			if r.mustCount(limit, earlier, g) {
				counted = append(counted, r.earliestDate(earlier))
			}
		}
		if n := usage(limit, counted, g.end) + 1 - int(limit.Events); n > most {
			most, at = n, g.start
		}
	}
	return most, at
}

// earliestDate returns the earliest time from which g may count. Redis counts a lease in advance.
func (r run) earliestDate(g grant) time.Time {
	if r.mode.name == "leases" && !g.exact() {
		return g.start.Add(-leaseTime)
	}
	return g.start
}

// exact reports whether Redis or an owner has decided g.
func (g grant) exact() bool { return g.source == stint.SourceStrict || g.source == stint.SourceOwner }

// mustCount reports whether the decision on g had to count an earlier grant.
func (r run) mustCount(l stint.Limit, earlier, g grant) bool {
	switch {
	case earlier.end.After(g.start) || r.mayLose(l, earlier, g):
		return false
	case r.mode.Mode == stint.Strict && earlier.exact() && g.exact():
		return true
	case r.mode.Mode == stint.Strict && g.exact() && r.mayBePending(earlier, g):
		return false
	case earlier.replica == g.replica && !g.exact():
		return true
	case !r.mode.gossip:
		return g.exact() // a replica knows only its own usage
	case r.split(earlier, g):
		return false
	case earlier.exact() && g.exact():
		return true
	}
	return g.start.Sub(earlier.end) > gossipTime+r.fault.delay
}

// during reports whether g overlaps the fault, or the given time after it.
func (r run) during(g grant, after time.Duration) bool {
	return g.end.After(r.began.Add(-gossipTime)) && g.start.Before(r.ended.Add(after))
}

// mayBePending reports whether a grant from a replica's memory may not have reached Redis at g.
func (r run) mayBePending(earlier, g grant) bool {
	return r.fault.failsRedis && r.during(earlier, recoveryTime) && r.during(g, recoveryTime)
}

// split reports whether two grants may be from different sides of a partition. The first replica is one side.
func (r run) split(a, b grant) bool {
	return r.fault.splits && r.during(a, healTime) && r.during(b, healTime) &&
		(r.mode.Mode == stint.Owner || (a.replica == 0) != (b.replica == 0)) // any replica may have asked the first one
}

// mayLose reports whether the fault may have erased an earlier grant for good by the time of g.
func (r run) mayLose(l stint.Limit, earlier, g grant) bool {
	if r.fault.name == "crash" && (r.mode.Mode != stint.Strict || !earlier.exact()) {
		return earlier.end.Sub(r.began).Abs() < gossipTime && g.end.After(r.began)
	}
	if r.fault.name == "restart" && r.mode.Mode != stint.Strict {
		// The replica with the oldest state file starts first; see "Scaling to zero" in docs/deploying.md.
		return r.during(earlier, 0) && earlier.replica != g.replica
	}
	if r.mode.gossip || !r.fault.failsRedis || !g.exact() || g.end.Before(r.ended) {
		return false
	}

	if r.fault.losesData && earlier.source != stint.SourceFallback && earlier.start.Before(r.ended) {
		return true
	}
	// After an outage that has refilled over a tenth of the burst, a bucket may be too full.
	return isBucket(l) && r.length > r.per/10 && earlier.source == stint.SourceFallback
}

func isBucket(l stint.Limit) bool {
	return l.Calendar != stint.CalendarDay && (l.Algorithm == stint.TokenBucket || l.Algorithm == stint.LeakyBucket)
}

// usage returns how much of l the events at the given times, oldest first, use up at now.
func usage(l stint.Limit, times []time.Time, now time.Time) int {
	if isBucket(l) {
		var full time.Time // when the bucket will have refilled
		interval := l.Per / time.Duration(l.Events)
		for _, t := range times {
			full = t.Add(min(max(full.Sub(t), 0)+interval, l.Per)) // late usage need not cause debt
		}
		return int(math.Ceil(float64(max(full.Sub(now), 0))/float64(interval) - rounding))
	}

	var used float64
	for _, t := range times {
		used += weight(l, t.Add(-clockError), now.Add(clockError))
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
	case l.Algorithm == stint.SlidingWindow && t.Before(from) && t.After(from.Add(-l.Per)):
		return 1 - float64(now.Sub(from))/float64(l.Per)
	}
	if t.After(from) {
		return 1
	}
	return 0
}
