package gossip

import (
	"github.com/stint-go/stint/internal/saturate"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// wallOffset is a node's wall clock minus its monotonic clock, as sent to peers. Two nodes'
// offsets are compared through the difference between their monotonic clocks.
type wallOffset struct {
	Raw   int64
	Known bool
}

// SetWall sets this node's wall clock minus its monotonic clock, in nanoseconds.
// [LinkStats.Wall] is unknown until the first call. Call it periodically to track changes to
// the wall clock.
func (g *Ledger) SetWall(raw int64) { g.wall = wallOffset{raw, true} }

// wallSkew returns how far a peer's wall clock is ahead of ours. A frame's receive time minus
// its send time is the offset between the monotonic clocks plus the network delay. The delay is
// estimated as half the minimum round trip, so the error is at most the other half.
func (g *Ledger) wallSkew(now int64, l *link, s *source) (ahead int64, known bool) {
	if l.state != linkEstablished || s == nil || !s.started || !s.wall.Known || !g.wall.Known || !l.roundTrip.seen() {
		return 0, false
	}
	clock := saturate.Sub(l.roundTrip.least(now)/2, s.delay.least(now))
	return saturate.Add(clock, saturate.Sub(s.wall.Raw, g.wall.Raw)), true
}

// setPeerWall stores the wall clock offset that a peer reported.
func (g *Ledger) setPeerWall(peer uint64, w wallOffset) {
	if s := g.sources[peer]; s != nil && w.Known {
		s.wall = w
	}
}

func (e *encoder) wall(w wallOffset) {
	if w.Known {
		e.int(w.Raw)
	} else {
		e.check(e.enc.EncodeNil())
	}
}

func (d *decoder) wall() (w wallOffset) {
	if d.err != nil {
		return w
	}
	if c, err := d.dec.PeekCode(); err == nil && c == msgpcode.Nil {
		d.skip(1)
		return w
	}
	w.Raw = d.int()
	w.Known = d.err == nil
	return w
}

// leastOf is the least value seen in about the last minute: of the current half
// minute and the one before. Clocks drift, so older ones do not count.
type leastOf struct{ window }

func (w *leastOf) see(now, v int64) {
	w.turn(now, 30_000_000_000)
	if w.nowSeen {
		v = min(v, w.current)
	}
	w.current, w.nowSeen = v, true
}

// least is 0 if nothing was seen.
func (w *leastOf) least(now int64) int64 {
	switch {
	case w.nowSeen && w.beforeSeen:
		return min(w.current, w.before)
	case w.nowSeen:
		return w.current
	}
	return w.before
}

// mostOf is the largest value seen in the last 10 to 20 s.
type mostOf struct{ window }

func (w *mostOf) see(now, v int64) {
	w.turn(now, 10_000_000_000)
	w.current, w.nowSeen = max(w.current, v), true
}

func (w *mostOf) most(now int64) int64 {
	w.turn(now, 10_000_000_000)
	return max(w.current, w.before)
}

// window is two neighbouring stretches of time and the extreme of each.
type window struct {
	turnedAt            int64
	current, before     int64
	nowSeen, beforeSeen bool
}

func (w *window) seen() bool { return w.nowSeen || w.beforeSeen }

func (w *window) turn(now, length int64) {
	if !w.seen() {
		w.turnedAt = now
		return
	}
	for i := 0; now-w.turnedAt >= length; i++ {
		if i == 2 {
			w.turnedAt = now
			return
		}
		w.before, w.beforeSeen = w.current, w.nowSeen
		w.current, w.nowSeen = 0, false
		w.turnedAt += length
	}
}
