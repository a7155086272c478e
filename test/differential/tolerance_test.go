package differential_test

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/stint-go/stint"
)

// A counter is one key of one limit.
type counter struct {
	counterID
	limitID      uint64
	slots        bool // its limit is a concurrency limit
	holds        []*heldPair
	reservations []*reservedPair

	history []*update // all updates; their allowances add up to the bound
	updates []*update // those that a node or state file is certain to have
	added   int64     // all events that the cluster or the reference may have counted
	crossed bool      // updates have crossed or been lost

	refill     float64         // the highest rate, per second, at which its usage has decayed continuously
	roundings  int64           // operations that have rounded such usage to whole events
	delay      time.Duration   // the longest time by which the cluster acted after the reference
	deadlines  []time.Time     // ends of holds, bans and overrides
	changes    []time.Time     // when events may have entered a sliding log
	logPeriods []time.Duration // after which they leave it
	bursts     []int64         // of the buckets that it has counted under
	windowed   bool            // it has counted in windows
}

func isBucket(l stint.Limit) bool {
	return !paused(l) && l.Calendar == stint.NoCalendar && (l.Algorithm == stint.TokenBucket || l.Algorithm == stint.LeakyBucket)
}

// countsUnder notes that l applies to c, now or when an override ends.
func (c *counter) countsUnder(l stint.Limit) {
	if isBucket(l) {
		c.bursts = append(c.bursts, cmp.Or(l.Burst, l.Events))
	}
	c.windowed = c.windowed || l.Calendar != stint.NoCalendar || l.Algorithm == stint.FixedWindow || l.Algorithm == stint.SlidingWindow
	switch {
	case isBucket(l), l.Algorithm == stint.SlidingWindow:
		c.refill = max(c.refill, float64(l.Events)/l.Per.Seconds())
	case l.Algorithm == stint.SlidingLog:
		c.logPeriods = append(c.logPeriods, l.Per)
	}
}

// lag returns how differently two nodes may date an event of c. A delta carries the time of its last
// event, and the network delay is added to it on each hop.
func (r *run) lag(c *counter) time.Duration {
	lag := syncInterval + c.delay + 20*linkDelay + r.drift
	if r.slowLink {
		lag += 4 * slowDelay
	}
	return lag
}

// timeTolerance is the lag on each of two nodes. If both sides acted, it includes the second below
// which repair leaves copies alone.
func (r *run) timeTolerance(c *counter) time.Duration {
	if c.crossed {
		return 2*r.lag(c) + time.Second
	}
	return 2 * r.lag(c)
}

// tolerance returns by how many events two copies of c may differ. It is 0 for fixed windows,
// sliding logs and slots, unless they have inherited usage from another algorithm.
func (r *run) tolerance(c *counter) int64 {
	if c.refill == 0 {
		return 0
	}
	return c.roundings + int64(math.Ceil(c.refill*r.timeTolerance(c).Seconds()))
}

// nearBoundary reports whether c may change abruptly between since and now on some node.
func (r *run) nearBoundary(c *counter, since time.Time, margin time.Duration) bool {
	from, to := since.Add(-margin), time.Now().Add(margin)
	within := func(t time.Time) bool { return !t.Before(from) && !t.After(to) }
	for _, per := range c.logPeriods {
		if slices.ContainsFunc(c.changes, func(t time.Time) bool { return within(t.Add(per)) }) {
			return true
		}
	}
	return within(to.Truncate(time.Minute)) || slices.ContainsFunc(c.deadlines, within)
}

// avoidBoundaries waits until the lag cannot decide on which side of a boundary an operation falls.
func (r *run) avoidBoundaries(counters ...*counter) {
	for !r.simultaneous && slices.ContainsFunc(counters, func(c *counter) bool { return r.nearBoundary(c, time.Now(), r.lag(c)) }) {
		time.Sleep(syncInterval / 2)
	}
}

func within[T ~int64](a, b, tolerance T) bool { return max(a, b)-min(a, b) <= tolerance }

// sameDecision compares two decisions under l, apart from OK. The usage behind a may differ from
// that behind b by the allowed error.
func (r *run) sameDecision(c *counter, l stint.Limit, a, b stint.Decision, allowed bound) bool {
	events, span := r.tolerance(c), r.timeTolerance(c)
	if min(a.Remaining, b.Remaining) > math.MaxInt64/2 {
		return true // both are unlimited
	}
	if a.Banned != b.Banned || !allowed.covers(b.Remaining-a.Remaining, events) {
		return false
	}
	events += max(allowed.over, allowed.under)
	if isBucket(l) {
		span += time.Duration(events) * (l.Per / time.Duration(l.Events))
	} else if events > 0 {
		return true // one event can move a wait by a whole period
	}
	return within(a.RetryAfter, b.RetryAfter, span) && within(a.ResetAfter, b.ResetAfter, span) && (a.OK != b.OK || within(a.Delay, b.Delay, span))
}
