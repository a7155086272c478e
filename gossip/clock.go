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
func (g *Ledger) wallSkew(l *link, s *source) (ahead int64, known bool) {
	if l.state != linkEstablished || s == nil || !s.started || !s.wall.Known || !g.wall.Known || l.roundTrip.Empty() {
		return 0, false
	}
	clock := saturate.Sub(l.roundTrip.Value()/2, s.delay.Value())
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
