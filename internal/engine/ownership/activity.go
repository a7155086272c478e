package ownership

import "sync/atomic"

// Activity records what takes have done in each sector, without a lock. It saves flushes and rounds, and is no part of a
// sector's state. It is safe for concurrent use.
type Activity struct {
	unflushed   [len(Sectors{})]atomic.Uint64 // a bit for each sector in which this node has taken a share
	requested   [len(Sectors{})]atomic.Uint64 // a bit for each sector that a call waits for, until the engine steps
	neededUntil [numSectors]atomic.Int64
}

// TookShare records a take within this node's share of a key. Call it after the take, under the same [Pass].
func (a *Activity) TookShare(hash uint64) {
	sector := sectorOf(hash)
	word, bit := &a.unflushed[sector/64], uint64(1)<<(sector%64)
	if word.Load()&bit == 0 { // a store for every take would contend
		word.Or(bit)
	}
}

// Flushing records that a flush of all usage is about to begin.
func (a *Activity) Flushing() {
	for i := range a.unflushed {
		a.unflushed[i].Store(0)
	}
}

// NeedsFlush reports whether this node has an unflushed share in a sector that is not open in s.
func (a *Activity) NeedsFlush(s *Shares) bool {
	f := &s.facts
	for i := range a.unflushed {
		if a.unflushed[i].Load()&(f.needed[i]|f.awaited[i]|f.peerClosed[i]) != 0 {
			return true
		}
	}
	return false
}

// HasUnflushed reports whether this node has taken a share since its last flush.
func (a *Activity) HasUnflushed() bool {
	for i := range a.unflushed {
		if a.unflushed[i].Load() != 0 {
			return true
		}
	}
	return false
}

// Request asks for the sector of a key to be closed.
func (a *Activity) Request(hash uint64) {
	sector := sectorOf(hash)
	a.requested[sector/64].Or(1 << (sector % 64))
}

// TakeRequested returns the sectors that were requested since the last call.
func (a *Activity) TakeRequested() (s Sectors) {
	for i := range a.requested {
		if a.requested[i].Load() != 0 {
			s[i] = a.requested[i].Swap(0)
		}
	}
	return s
}

// NeededUntil returns the node time until which the sector of a key should stay closed.
func (a *Activity) NeededUntil(hash uint64) *atomic.Int64 { return &a.neededUntil[sectorOf(hash)] }

// Needed returns the sectors that should stay closed after now.
func (a *Activity) Needed(now int64) (s Sectors) {
	for sector := range a.neededUntil {
		if a.neededUntil[sector].Load() > now {
			s.add(sector)
		}
	}
	return s
}
