package engine

import (
	"maps"

	"github.com/stint-go/stint/gossip"
)

// A Turn is this node's position among the nodes that may be waiting for a key. Nodes form a
// ring, ordered by incarnation, that starts after the node that last consumed the key.
type Turn struct {
	Rank, Nodes int   // 0 ≤ Rank < Nodes
	Known       bool  // the last consumer is known; otherwise the ring starts at the lowest node
	Contended   bool  // a peer has consumed the key
	Delay       int64 // network delay to the furthest peer, ns
	Slot        int64 // time in which an urgent delta reaches every peer, ns
}

// waitedKey is a key that has had a waiter on this node within waitedFor.
type waitedKey struct {
	last      uint64 // incarnation of the last consumer; 0 if unknown
	contended bool
	at        int64 // time of the last call to Turn
}

const waitedFor = 3_000_000_000 // ns; waiters poll every second

// turns is the state behind [Engine.Turn].
type turns struct {
	keys      map[keyID]*waitedKey
	roundTrip int64 // to the furthest live peer
	updatedAt int64
}

// Turn returns this node's turn for a key, and tracks the key's consumers for a few seconds.
func (e *Engine) Turn(now int64, limit, hash uint64) Turn {
	if e.turns.keys == nil {
		e.turns = turns{keys: make(map[keyID]*waitedKey), roundTrip: e.maxRoundTrip(now), updatedAt: now}
	}
	k := e.turns.keys[keyID{limit, hash}]
	if k == nil {
		k = &waitedKey{}
		e.turns.keys[keyID{limit, hash}] = k
	}
	k.at = now
	t := Turn{Nodes: e.nodes, Known: k.last != 0, Contended: k.contended, Delay: e.turns.roundTrip / 2, Slot: e.ledger.Gap()}
	for peer := range e.alive {
		if peer-k.last-1 < e.cfg.Ledger.Incarnation-k.last-1 { // the subtractions wrap around the ring
			t.Rank++
		}
	}
	// A node dates a peer's take one delay late, and its own delta needs another. The round trip is
	// a minimum, so the slot needs a margin. Its steps are coarse so that nodes agree.
	for t.Slot > 0 && t.Slot < e.turns.roundTrip+t.Delay {
		t.Slot *= 2
	}
	return t
}

// TookTurn records that a waiter on this node is consuming a key.
func (e *Engine) TookTurn(limit, hash uint64) {
	if k := e.turns.keys[keyID{limit, hash}]; k != nil {
		k.last = e.cfg.Ledger.Incarnation
	}
}

// observe records a remote delta.
func (t *turns) observe(c *gossip.Charge) {
	if k := t.keys[keyID{c.Limit, c.Hash}]; k != nil && c.N > 0 {
		k.last, k.contended = c.Origin, true
	}
}

// updateTurns forgets keys without waiters and refreshes the round trip.
func (e *Engine) updateTurns(now int64) {
	t := &e.turns
	if t.keys == nil || now-t.updatedAt < waitedFor {
		return
	}
	t.roundTrip, t.updatedAt = e.maxRoundTrip(now), now
	maps.DeleteFunc(t.keys, func(_ keyID, k *waitedKey) bool { return now-k.at > waitedFor })
	if len(t.keys) == 0 {
		t.keys = nil
	}
}

func (e *Engine) maxRoundTrip(now int64) (longest int64) {
	for _, l := range e.ledger.Links(now) {
		if l.Alive {
			longest = max(longest, l.RoundTrip)
		}
	}
	return longest
}
