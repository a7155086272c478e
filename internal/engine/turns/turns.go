// Package turns orders the nodes whose callers wait for the same key. A [Line] decides which node is
// served next. A [Turn] keeps nodes that decide from their own copies from acting at once: they form
// a ring, ordered by incarnation, that starts after the node that last consumed the key.
package turns

import (
	"iter"
	"maps"

	"github.com/stint-go/stint/gossip"
)

// A Turn is this node's position in a key's ring.
type Turn struct {
	Rank, Nodes int   // 0 ≤ Rank < Nodes
	Known       bool  // the last consumer is known; otherwise the ring starts at the lowest node
	Contended   bool  // a peer has consumed the key
	Delay       int64 // network delay to the furthest peer, ns
	Length      int64 // of each node's turn: the time in which an urgent delta reaches every peer, ns
}

type keyID struct{ limit, hash uint64 }

// waitedKey is a key that has had a waiter on this node within waitedFor.
type waitedKey struct {
	last      uint64 // incarnation of the last consumer; 0 if unknown
	contended bool
	at        int64 // time of the last call to Turn
}

const waitedFor = 3_000_000_000 // ns; waiters poll every second

// A Tracker remembers who has consumed the keys that this node waits for. It is not safe for
// concurrent use.
type Tracker struct {
	Self uint64 // this node's incarnation

	keys      map[keyID]*waitedKey // nil without waiters
	expiredAt int64
}

// Turn returns this node's turn for a key, and tracks the key's consumers for a few seconds. roundTrip
// is to the furthest of peers.
func (t *Tracker) Turn(now int64, limit, hash uint64, peers iter.Seq[uint64], batchInterval, roundTrip int64) Turn {
	if t.keys == nil {
		t.keys, t.expiredAt = make(map[keyID]*waitedKey), now
	}
	k := t.keys[keyID{limit, hash}]
	if k == nil {
		k = &waitedKey{}
		t.keys[keyID{limit, hash}] = k
	}
	k.at = now
	turn := Turn{Nodes: 1, Known: k.last != 0, Contended: k.contended, Delay: roundTrip / 2, Length: batchInterval}
	for peer := range peers {
		turn.Nodes++
		if peer-k.last-1 < t.Self-k.last-1 { // the subtractions wrap around the ring
			turn.Rank++
		}
	}
	// A node dates a peer's take one delay late, and its own delta needs another. The round trip is
	// a minimum, so the length needs a margin. Its steps are coarse so that nodes agree.
	for turn.Length > 0 && turn.Length < roundTrip+turn.Delay {
		turn.Length *= 2
	}
	return turn
}

// Took records that a waiter on this node is consuming a key.
func (t *Tracker) Took(limit, hash uint64) {
	if k := t.keys[keyID{limit, hash}]; k != nil {
		k.last = t.Self
	}
}

// Observe records a remote delta.
func (t *Tracker) Observe(c *gossip.Charge) {
	if k := t.keys[keyID{c.Limit, c.Hash}]; k != nil && c.N > 0 {
		k.last, k.contended = c.Origin, true
	}
}

// Expire forgets the keys without waiters.
func (t *Tracker) Expire(now int64) {
	if t.keys == nil || now-t.expiredAt < waitedFor {
		return
	}
	t.expiredAt = now
	maps.DeleteFunc(t.keys, func(_ keyID, k *waitedKey) bool { return now-k.at > waitedFor })
	if len(t.keys) == 0 {
		t.keys = nil
	}
}
