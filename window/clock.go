package window

import (
	"slices"

	"github.com/stint-go/stint/internal/saturate"
)

const (
	// slewShare is the part of the time gone by that cluster time is moved by at most: a
	// twentieth, 50 ms a second.
	slewShare = 20
	// aloneStep is how far ahead, in ns, a lone clock steps back instead.
	aloneStep = 600_000_000_000
	// resumeStep is how far behind, in ns, a lone clock steps forwards, as after a suspend.
	resumeStep = 30_000_000_000
	// meetStep is how far off, in ns, a clock steps that meets further peers.
	meetStep = 1_000_000_000
	// calm is how far off, in ns, a clock that is not slewed is left alone: what is measured
	// on links is not better, and while cluster time goes as now does, waits come true.
	calm = 5_000_000
)

// Clock computes cluster time: the median of all members' wall clocks, or the mean of the
// middle two. Cluster time is now + [Clock.Offset], where now is the node's monotonic
// time.
//
// A Clock normally slews (adjusts gradually) towards the median, so that setting a wall
// clock does not shorten a window by much. While it slews backwards, a wait computed in
// cluster time can be up to 5 % too short. [Clock.Step] lists the cases in which it jumps.
//
// The caller supplies all clock readings. A Clock is not safe for concurrent use. Create
// one with [NewClock].
type Clock struct {
	offset int64 // cluster time − now
	raw    int64 // wall clock − now, at the last step
	known  int64 // where cluster time should be − wall clock, as the peers said last
	now    int64 // of the last step
	peers  int   // of the last step
	begun  bool  // a step was made
	slewed bool  // until it is where it should be

	adopted bool // from the first peer that was met

	around []int64 // used again
}

// NewClock returns the clock of a node that has no peers yet. raw is the node's wall
// clock, in nanoseconds since the Unix epoch, minus its monotonic time.
func NewClock(raw int64) *Clock { return &Clock{offset: raw, raw: raw} }

// Step updates cluster time. Call it about ten times per second. raw is this node's wall
// clock minus now. peers holds how far each live peer's wall clock is ahead of this
// node's, in nanoseconds; Step does not modify it.
//
// Once cluster time is more than 5 ms from the median, Step slews it by up to 5 % of the
// elapsed time until they match. It jumps to the median when the first peer appears,
// when the number of peers grows and the error exceeds 1 s, or when most wall clocks are
// more than 1 s ahead of it, as after a suspend.
//
// A node that loses its peers keeps its last offset from its own wall clock, so that a
// partition does not open a new window on a node whose clock is wrong. Without peers,
// cluster time jumps only if it is more than 30 s behind or 10 minutes ahead.
func (c *Clock) Step(now, raw int64, peers []int64) {
	elapsed := max(saturate.Sub(now, c.now), 0)
	if !c.begun {
		elapsed = 0
	}
	met := len(peers) > c.peers
	first := met && c.peers == 0 && !c.adopted
	c.lean(raw, peers)
	target := saturate.Add(raw, c.known)
	off := saturate.Sub(target, c.offset)
	switch {
	case first,
		met && beyond(off, meetStep),
		len(peers) > 0 && c.behindMajority(raw),
		len(peers) == 0 && (off > resumeStep || off < -aloneStep):
		c.offset, c.slewed = target, false
	case c.slewed, beyond(off, calm):
		most := elapsed / slewShare
		c.offset = saturate.Add(c.offset, min(max(off, -most), most))
		c.slewed = beyond(off, most)
	}
	c.now, c.raw, c.peers, c.begun = now, raw, len(peers), true
}

// Adopt sets cluster time to now + offset, as reported by the peer that transfers its
// state to this node. The next [Clock.Step] should include all peers' clocks; it jumps to
// their median only if the error exceeds 1 s.
func (c *Clock) Adopt(now, offset int64) {
	c.offset, c.known, c.slewed = offset, saturate.Sub(offset, c.raw), false
	c.now, c.peers, c.begun, c.adopted = now, 0, true, true
}

// lean finds how far cluster time should be from this node's wall clock. Alone, what the
// peers said of it last holds until it comes near cluster time by itself: then somebody
// has put it right.
func (c *Clock) lean(raw int64, peers []int64) {
	if len(peers) > 0 {
		c.known = c.median(peers)
	} else if !beyond(saturate.Sub(raw, c.offset), max(c.known, neg(c.known))/2) {
		c.known = 0
	}
}

// median is that of the peers' clocks and this node's own, as what they are ahead of it.
func (c *Clock) median(peers []int64) int64 {
	c.around = append(append(c.around[:0], 0), peers...)
	slices.Sort(c.around)
	half := len(c.around) / 2
	if len(c.around)%2 == 1 {
		return c.around[half]
	}
	a, b := c.around[half-1], c.around[half]
	return a&b + (a^b)>>1 // (a+b)/2, rounded down, of any two
}

// behindMajority reports whether most of the clocks that median last sorted are more than
// meetStep ahead of cluster time.
func (c *Clock) behindMajority(raw int64) bool {
	return saturate.Sub(saturate.Add(raw, c.around[(len(c.around)-1)/2]), c.offset) > meetStep
}

// beyond reports whether n is further from 0 than most.
func beyond(n, most int64) bool { return n > most || n < -most }

// Offset returns cluster time minus monotonic time, in nanoseconds.
func (c *Clock) Offset() int64 { return c.offset }

// Skew returns how far this node's wall clock was ahead of cluster time at the last
// [Clock.Step], in nanoseconds.
func (c *Clock) Skew() int64 { return saturate.Sub(c.raw, c.offset) }
