package ownership

import "math"

// This file has the rule for the state of a sector. "Shares" in internal/engine/mode/owner/README.md lists the
// transitions, and has the proof of the invariant: after any allowed take, a key's usage on all nodes is within its limit.

// A SectorState says who may allow the events of a sector's keys, as one node knows it.
type SectorState uint8

const (
	// Open lets this node use its share of each key.
	Open SectorState = iota
	// Stopped means that a peer has closed the sector. This node takes no share there.
	Stopped
	// Closing means that this node has closed the sector, and lacks the usage of the peers that have not echoed that yet.
	Closing
	// Closed means that this node has all usage of the sector's keys, and that no peer adds to it.
	Closed
)

// sectorFacts is what a node knows about its sectors after a step.
type sectorFacts struct {
	needed     Sectors // a key of this node needs more than shares, or shares are paused
	awaited    Sectors // the round that has closed the sector still waits for an echo
	peerClosed Sectors // a peer's latest notice closes it
}

// state returns the state of a sector. It relies on [Machine.closeSectors] to start a round for each one that becomes needed.
func (f *sectorFacts) state(sector int) SectorState {
	switch {
	case f.awaited.has(sector):
		return Closing
	case f.needed.has(sector):
		return Closed
	case f.peerClosed.has(sector):
		return Stopped
	}
	return Open
}

const numSectors = 1 << sectorBits

func sectorOf(hash uint64) int { return int(hash >> (64 - sectorBits)) }

// Sectors is a set of sectors.
type Sectors [numSectors / 64]uint64

func (s *Sectors) has(sector int) bool { return s[sector/64]&(1<<(sector%64)) != 0 }

func (s *Sectors) add(sector int) { s[sector/64] |= 1 << (sector % 64) }

func (s Sectors) without(other *Sectors) Sectors {
	for i := range s {
		s[i] &^= other[i]
	}
	return s
}

func (s *Sectors) addAll(other *Sectors) {
	for i := range s {
		s[i] |= other[i]
	}
}

func (s *Sectors) keepOnly(other *Sectors) {
	for i := range s {
		s[i] &= other[i]
	}
}

func allSectors() (s Sectors) {
	for i := range s {
		s[i] = math.MaxUint64
	}
	return s
}
