package valid_test

import (
	"slices"
	"time"

	"github.com/stint-go/stint"
)

// The bound on an abusive caller: each request that it was allowed must fit in the limit, beside all earlier ones
// that the manual promises to count by then. A bound on the total would let a debt in one period hide a gain in another.

// excess returns the most events by which one of c's grants exceeded the bound, and when it did.
func (r run) excess(c *caller) (most int, at time.Time) {
	grants := c.grants()
	for i, g := range grants {
		limit := c.limit
		limit.Events = events * r.mode.unit
		if r.fault.name == "raise" && g.end.After(r.began) {
			limit.Events *= 2
		}

		var dates []time.Time
		refilled := r.refilled(c, limit, grants[:i], g)
		for j, earlier := range grants[:i] {
			if r.mustCount(earlier, g) && !refilled[j] {
				dates = append(dates, c.events(r.earliestDate(earlier).Add(-clockError))...)
			}
		}
		slices.SortFunc(dates, time.Time.Compare)
		used := usage(limit, dates, g.end.Add(clockError), false) // late usage need not cause debt
		if r.roundsDown(limit, g) {
			used--
		}
		if n := used + int(c.cost-limit.Events); n > most {
			most, at = n, g.start
		}
	}
	return most, at
}

// roundsDown reports whether Redis may lack a fraction of an event at g. After a failure, it compares its count with a
// replica's in whole events, and 18 and 19 events of a sliding window's previous period can both round down to 14.
func (r run) roundsDown(l stint.Limit, g request) bool {
	compared := r.mode.gossip && r.fault.failsRedis && g.Source == stint.SourceStrict && g.end.After(r.began)
	windowEnd := r.ended.Add(recoveryTime).Truncate(l.Per).Add(l.Per)
	return l.Algorithm == stint.SlidingWindow && compared && g.start.Before(windowEnd)
}

// earliestDate returns the earliest time from which g may count. Redis counts a lease in advance.
func (r run) earliestDate(g request) time.Time {
	if r.mode.name == "leases" && !g.exact() {
		return g.start.Add(-leaseTime)
	}
	return g.start
}

// mustCount reports whether the decision on g had to count an earlier grant.
func (r run) mustCount(earlier, g request) bool {
	switch {
	case earlier.end.After(g.start) || r.mayLose(earlier, g):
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

// mayBePending reports whether a grant from a replica's memory may not have reached Redis at g.
func (r run) mayBePending(earlier, g request) bool {
	return r.fault.failsRedis && r.during(earlier, recoveryTime) && r.during(g, recoveryTime)
}

// split reports whether two grants may be from different sides of a partition. The first replica is one side.
func (r run) split(a, b request) bool {
	return r.fault.splits && r.during(a, healTime) && r.during(b, healTime) &&
		(r.mode.hasOwners() || (a.replica == 0) != (b.replica == 0)) // any replica may have asked the first one
}

// mayLose reports whether the fault may have erased an earlier grant for good by the time of g.
func (r run) mayLose(earlier, g request) bool {
	if r.fault.name == "crash" && (r.mode.Mode != stint.Strict || !earlier.exact()) {
		return earlier.end.Sub(r.began).Abs() < gossipTime && g.end.After(r.began)
	}
	if r.fault.name == "restart" && r.mode.Mode != stint.Strict {
		// The replica with the oldest state file starts first; see "Stopping and pausing all replicas" in docs/reference/platforms.md.
		return r.during(earlier, 0) && earlier.replica != g.replica
	}
	return r.fault.losesData && r.reliesOnRedis(g) && earlier.Source != stint.SourceFallback && earlier.start.Before(r.ended)
}

// reliesOnRedis reports whether Redis has decided g after an outage, without gossip to correct its count.
func (r run) reliesOnRedis(g request) bool {
	return !r.mode.gossip && r.fault.failsRedis && g.exact() && !g.end.Before(r.ended)
}

// refilled reports which earlier grants a bucket in Redis may lack at g. After an outage that has refilled over a tenth
// of the burst, each replica writes only what would still count in a bucket of its own. So the caller gains the
// outage's refill once for each replica, and no more.
func (r run) refilled(c *caller, l stint.Limit, earlier []request, g request) []bool {
	refilled := make([]bool, len(earlier))
	if !isBucket(l) || !r.reliesOnRedis(g) || r.length <= r.per/10 {
		return refilled
	}
	full := map[int]time.Time{} // when each replica's own bucket will have refilled
	for i, e := range earlier {
		if e.Source == stint.SourceFallback {
			from := e.start.Add(max(full[e.replica].Sub(e.start), 0))
			full[e.replica] = from.Add(time.Duration(c.cost) * refillTime(l))
			refilled[i] = from.Add(refillTime(l)).Before(r.ended.Add(recoveryTime))
		}
	}
	return refilled
}
