package gossip

import (
	"cmp"
	"slices"
)

// This file measures how long a peer takes to respond. Distance, loss and load all count. The result has two uses: a link
// is slow if its round trips are long, and has slowed down if they are much longer than they were.

const (
	slowTrip = 150_000_000 // above a throttled process's pause, and below a retransmission by TCP

	// A link is slow once two responses within afterTwoDelays have taken over slowTrip, and until none has for this long.
	// An idle link can take that long to show its next loss.
	slowFor = 30_000_000_000

	// A link has slowed down once its responses have mostly been late for this long, and until they have mostly been
	// prompt for as long.
	slowdownAfter = 5_000_000_000
)

// slowness is the record of a link's round trips, in all of its sessions.
type slowness struct {
	fastest    int64 // the shortest round trip so far, which stands for the peer's distance
	responseAt int64 // when the latest response arrived
	lateFor    int64 // the time with late responses, less the time with prompt ones; from 0 to slowdownAfter
	slowdown   int64 // see LinkStats.Slowdown

	slowTripAt int64 // when the latest slow response arrived that overlaps no earlier one
	slowUntil  int64
}

// observe records a response to a frame that was sent at the given time. It stands for the time since the previous
// response, but at most for keepalive, so that one long pause is no slowdown.
func (s *slowness) observe(now, sent, keepalive int64) {
	trip := now - sent
	if s.responseAt == 0 || trip < s.fastest {
		s.fastest = trip
	}
	elapsed := min(now-cmp.Or(s.responseAt, now), keepalive)
	s.responseAt = now

	if trip > slowTrip && sent >= s.slowTripAt { // one pause or one lost packet delays many responses
		if now < s.slowUntil || s.slowTripAt != 0 && sent < s.slowTripAt+afterTwoDelays {
			s.slowUntil = now + slowFor
		}
		s.slowTripAt = now
	}

	if delay := trip - s.fastest; delay > slowTrip {
		s.lateFor = min(s.lateFor+elapsed, slowdownAfter)
		if s.lateFor == slowdownAfter {
			s.slowdown = delay
		}
		return
	}
	s.lateFor = max(s.lateFor-elapsed, 0)
	if s.lateFor == 0 {
		s.slowdown = 0
	}
}

// HasSlowLink reports whether a live peer has repeatedly taken over 150 ms to respond, and has within the last 30 s.
func (g *Replicator) HasSlowLink(now int64) bool {
	return slices.ContainsFunc(g.links, func(l *link) bool { return l.deadAt == 0 && now < l.slowness.slowUntil })
}
