package mistake

import (
	"hash/maphash"
	"sync/atomic"
	"time"
)

// Many is the number of callers that one person's devices, a few scanners or a load balancer's probes
// do not reach.
const Many = 10

// A Crowd counts the distinct callers in a period of [Memory], up to a few dozen. It keeps only
// hashes, takes no lock and does not allocate. The zero value is ready to use, and is safe for
// concurrent use; counts are approximate while a period begins.
type Crowd struct {
	since    atomic.Int64 // the period's start, in Unix nanoseconds
	key      atomic.Uint64
	requests atomic.Int64
	others   atomic.Int64      // requests under other keys since the last new caller
	callers  [64]atomic.Uint64 // hashes; the lowest bit marks a caller that has returned
}

// A Census describes a [Crowd] in the current period.
type Census struct{ Requests, Callers, Returned int }

var seed = maphash.MakeSeed()

// A period ends early if its key has at most fewCallers, as that of a load balancer's probes does, and
// gains none during patience requests under other keys.
const fewCallers, patience = 3, 100

// Add records a request of caller under key. A period follows only its first key: for others, Add
// returns the zero Census.
func Add[C comparable](c *Crowd, key string, caller C) Census { return add(c, Memory, key, caller) }

func add[C comparable](c *Crowd, period time.Duration, key string, caller C) (n Census) {
	keyHash, now := maphash.String(seed, key), time.Now().UnixNano()
	if since := c.since.Load(); now-since > int64(period) && c.since.CompareAndSwap(since, now) {
		c.key.Store(keyHash)
		c.requests.Store(0)
		for i := range c.callers {
			c.callers[i].Store(0)
		}
	}

	if c.key.Load() != keyHash {
		if c.others.Add(1) >= patience && c.callers[fewCallers].Load() == 0 {
			c.since.Store(0)
		}
		return n
	}

	n.Requests = int(c.requests.Add(1))
	hash, placed := maphash.Comparable(seed, caller)&^1|2, false
	for i := range c.callers {
		slot := &c.callers[i]
		if !placed {
			old := slot.Load()
			placed = old == 0 && slot.CompareAndSwap(0, hash) || old&^1 == hash
			if old == 0 {
				c.others.Store(0)
			} else if old == hash {
				slot.CompareAndSwap(hash, hash|1)
			}
		}

		entry := slot.Load()
		if entry == 0 {
			break
		}
		n.Callers++
		n.Returned += int(entry & 1)
	}
	return n
}
