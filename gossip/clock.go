package gossip

import (
	"github.com/stint-go/stint/internal/saturate"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// wall is a node's wall clock minus its monotonic time, as it tells it to a peer. Only
// what both say of themselves at one instant is compared, through the difference of
// their monotonic clocks.
type wall struct {
	Raw   int64
	Known bool
}

// SetWall tells the ledger this node's wall clock minus its monotonic time, in
// nanoseconds; until then LinkStats.Wall is not known. Call it about as often as the
// wall clock might be set.
func (g *Ledger) SetWall(raw int64) { g.wall = wall{raw, true} }

// wallOf is how far a peer's wall clock is ahead of ours at one instant. A frame of the
// peer arrives, by our clock, later than it was sent by the peer's: by the difference
// of the clocks and the way. The least of that is known, and so is the least round trip,
// half of which is taken for the way; the error is at most the other half.
func (g *Ledger) wallOf(now int64, l *link, s *source) (ahead int64, known bool) {
	if l.state != live || s == nil || !s.started || !s.wall.Known || !g.wall.Known || !l.roundTrip.seen() {
		return 0, false
	}
	clock := saturate.Sub(l.roundTrip.least(now)/2, s.delay.least(now))
	return saturate.Add(clock, saturate.Sub(s.wall.Raw, g.wall.Raw)), true
}

// told keeps what a peer says of its wall clock.
func (g *Ledger) told(peer uint64, w wall) {
	if s := g.sources[peer]; s != nil && w.Known {
		s.wall = w
	}
}

func (e *encoder) wall(w wall) {
	if w.Known {
		e.int(w.Raw)
	} else {
		e.keep(e.enc.EncodeNil())
	}
}

func (d *decoder) wall() (w wall) {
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
