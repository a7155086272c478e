package valid_test

import (
	"slices"
	"strings"
	"time"

	"github.com/stint-go/stint"
)

// The bound on a valid caller: a request may be denied only if an exact limiter would deny it too, once each earlier
// event counts as late and as often as these causes allow. A ban may follow such a denial, for the ban's length.
//
//   - Waiting: an event counts from when its request is decided, which can be the end of a timeout.
//   - Batching: an event that is sent on with others counts from when the last of them arrives.
//   - A call in flight: Redis or an owner also counts a call whose replica has stopped waiting.
//   - An old copy: a copy of the state brings back usage that has expired since it was made.
//
// Together, these can deny even a caller at half of its limit. Keep "Known miscounts" in docs/internals/design.md in step with this one.

// denials returns how many of c's requests were denied within the bound, and those that were denied beyond it.
func (r run) denials(c *caller) (tolerated int, beyond []request) {
	var bannedUntil time.Time
	for i, d := range c.requests {
		switch {
		case d.OK:
		case r.mayDeny(c, i):
			tolerated++
			bannedUntil = d.end.Add(c.limit.Ban + r.travelTime())
		case d.Banned && d.start.Before(bannedUntil):
			tolerated++
		default:
			beyond = append(beyond, d)
		}
	}
	return tolerated, beyond
}

// mayDeny reports whether c's request i does not fit in the limit, beside the most that the others may count.
func (r run) mayDeny(c *caller, i int) bool {
	d, limit := c.requests[i], c.limit
	limit.Events = events * r.mode.unit
	if r.fault.name == "raise" && d.start.After(r.ended) {
		limit.Events *= 2
	}

	dates := r.oldCopy(c, limit, d)
	for j, e := range c.requests {
		if j == i || e.start.After(d.end) {
			continue
		}
		if e.OK {
			dates = append(dates, c.events(r.latestDate(c, e, d))...)
		}
		if at, ok := r.inFlight(c, e, d); ok {
			dates = append(dates, c.events(at)...)
		}
	}

	now := d.start.Add(-clockError)
	for j, t := range dates {
		dates[j] = slices.MinFunc([]time.Time{t.Add(clockError), now}, time.Time.Compare)
	}
	slices.SortFunc(dates, time.Time.Compare)
	return usage(limit, dates, now, true)+int(c.cost) > int(limit.Events)
}

// travelTime returns the longest time that a message takes.
func (r run) travelTime() time.Duration { return time.Millisecond + r.fault.delay }

// latestDate returns the latest time from which e may count, when d is decided.
func (r run) latestDate(c *caller, e, d request) time.Time {
	if c.limit.Algorithm == stint.Concurrency { // a slot counts until all replicas know of its release
		if e.released.IsZero() {
			return d.end
		}
		return e.released.Add(gossipTime + r.fault.delay - slotTime)
	}

	last, batchEnd := e.end, r.batchEnd(c.limit, e)
	for _, q := range c.requests {
		if q.OK && q.replica == e.replica && q.end.After(last) && q.end.Before(batchEnd) && q.end.Before(d.end) {
			last = q.end
		}
	}
	return last.Add(r.travelTime())
}

// batchEnd returns until when later events of e's replica may be sent on under one date with e.
func (r run) batchEnd(l stint.Limit, e request) time.Time {
	pending := r.mode.Mode == stint.Strict && !e.exact()
	switch {
	case isBucket(l) || l.Calendar == stint.CalendarDay:
		return e.end
	case l.Algorithm == stint.SlidingLog && pending && r.fault.failsRedis && r.during(e, recoveryTime):
		return e.end.Add(l.Per / 8)
	case l.Algorithm == stint.SlidingLog && r.mode.gossip:
		return e.end.Add(gossipTime)
	case l.Algorithm != stint.SlidingLog && pending:
		// If a window's last event arrives in the next window, it takes all the others there.
		return e.end.Truncate(l.Per).Add(l.Per)
	}
	return e.end
}

// inFlight reports whether a call that nobody awaits may count e once more when d is decided, and from when.
func (r run) inFlight(c *caller, e, d request) (from time.Time, ok bool) {
	if e.exact() {
		return from, false
	}
	// A pause holds back takes, and writes of the last sync interval. Their replies come too late for a refund.
	if r.during(e, 0) && d.end.After(r.ended) {
		held := slices.ContainsFunc(r.heldCalls(c), func(h heldCall) bool {
			return h.replica == e.replica && !h.sent.Before(e.start)
		})
		if held {
			return r.ended, true
		}
	}
	// On a slow link, the call counts until its reply has come back and the refund is known.
	gaveUp := e.Source == stint.SourceFallback && e.end.After(e.start)
	refunded := e.start.Add(3*r.travelTime() + gossipTime)
	return d.end, gaveUp && r.fault.delay > 0 && d.start.Before(refunded)
}

func (r run) heldCalls(c *caller) []heldCall {
	return slices.DeleteFunc(slices.Clone(r.held), func(h heldCall) bool { return !strings.Contains(h.keys, c.String()) })
}

// oldCopy returns the dates of the events that an old copy of the state may have brought back when d is decided.
func (r run) oldCopy(c *caller, l stint.Limit, d request) []time.Time {
	switch {
	case d.end.Before(r.began.Add(r.length)):
	case l.Algorithm == stint.Concurrency:
		// A state file or a snapshot of Redis has slots whose release it has missed. They count until their TTL ends.
		var dates []time.Time
		for _, e := range c.requests {
			missed := e.OK && e.start.Before(r.copied) && e.released.Add(gossipTime).After(r.copied)
			if missed && d.start.Before(e.end.Add(slotTTL)) {
				dates = append(dates, c.events(d.end)...)
			}
		}
		return dates
	case len(r.heldCalls(c)) > 0 && (isBucket(l) || l.Algorithm == stint.FixedWindow):
		// A call carries its replica's count, without dates. If the record expires in a pause, Redis restarts from that.
		var dates []time.Time
		for _, e := range c.requests {
			if e.OK && e.start.Before(r.began) {
				dates = append(dates, c.events(e.end)...)
			}
		}
		return slices.Repeat([]time.Time{r.ended}, usage(l, dates, r.began, true)-usage(l, dates, r.ended, true))
	}
	return nil
}
