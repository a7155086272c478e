package stint

import (
	"context"
	"fmt"
	"time"

	"github.com/stint-go/stint/internal/table"
)

// A Take is one of the takes of TakeAll: N events of a key under a limit.
type Take struct {
	Limit   Limit
	Limiter *Limiter // instead of Limit, and quicker
	Key     string
	N       int64 // 0 means 1
}

// A Taker decides on takes. A Node is one; middleware accepts any.
type Taker interface {
	Take(ctx context.Context, key string, l Limit, n int64) (Decision, error)
}

var _ Taker = (*Node)(nil)

// Allow takes one event of a key under a limit. Where the limit is always the same, a
// Limiter is quicker.
func (n *Node) Allow(key string, l Limit) (d Decision) {
	n.limits.limiter(l).take(key, 1, &d)
	return d
}

// AllowN takes events of a key under a limit: see Limiter.AllowN.
func (n *Node) AllowN(key string, l Limit, events int64) (d Decision) {
	n.limits.limiter(l).take(key, events, &d)
	return d
}

// Take takes events of a key under a limit: see Limiter.Take. A limit that is not in
// force yet comes in force with the first take.
func (n *Node) Take(ctx context.Context, key string, l Limit, events int64) (Decision, error) {
	return n.limits.limiter(l).Take(ctx, key, events)
}

// Peek says what Allow would, and changes nothing but that it puts the limit in force.
func (n *Node) Peek(key string, l Limit) Decision { return n.limits.limiter(l).Peek(key) }

// PeekN says what AllowN would: see Peek.
func (n *Node) PeekN(key string, l Limit, events int64) Decision {
	return n.limits.limiter(l).PeekN(key, events)
}

// few is how many takes TakeAll serves without allocating.
const few = 8

// TakeAll makes all of the takes or none, in one step: if one is refused, no key has
// changed, on any node. It reports which, and puts the decision of each into into, which
// must be as long as takes. Of refused takes RetryAfter says when that one would pass
// together with those before it; wait for the longest. Takes of one key under one limit
// add up. An error means that nothing was decided.
func (n *Node) TakeAll(ctx context.Context, takes []Take, into []Decision) (ok bool, err error) {
	if len(into) < len(takes) {
		return false, fmt.Errorf("room for %d decisions on %d takes: make into as long as takes", len(into), len(takes))
	}
	var asksFew [few]table.Ask
	var resultsFew [few]table.Result
	var limitersFew [few]*Limiter
	asks, results, limiters := asksFew[:0], resultsFew[:], limitersFew[:0]
	if len(takes) > few {
		results = make([]table.Result, len(takes))
	}
	for i := range takes {
		t := &takes[i]
		l := t.Limiter
		if l == nil {
			l = n.limits.limiter(t.Limit)
		}
		if err := n.fits(l, t.N); err != nil {
			return false, fmt.Errorf("take %d: %w", i, err)
		}
		handle := l.counted.table
		if handle.Def().Strict {
			decisions := make([]Decision, len(takes)) // or a caller's, kept there, would have to be on the heap
			ok, err := n.takeAllStrictly(ctx, takes, decisions)
			copy(into, decisions)
			return ok, err
		}
		limiters = append(limiters, l)
		asks = append(asks, table.Ask{Limit: handle, Hash: handle.Hash(t.Key), N: orOne(t.N)})
	}
	now := n.now()
	ok = n.table.TakeAll(asks, now, results[:len(asks)])
	for i, l := range limiters {
		into[i] = Decision{}
		l.decide(&into[i], asks[i].N, results[i])
		if ok || !results[i].OK { // else nobody refused it, and nothing was taken
			l.notice(asks[i].Hash, takes[i].Key, now, asks[i].N, &into[i])
		}
	}
	return ok, nil
}

// fits says why a take cannot be decided on here.
func (n *Node) fits(l *Limiter, events int64) error {
	if l.err == nil && l.node != n {
		return fmt.Errorf("the limiter of %s belongs to another node", l.counted.name)
	}
	return l.fit(events)
}

func orOne(n int64) int64 {
	if n == 0 {
		return 1
	}
	return n
}

// The verbs of a Limiter, with the limit at each call. A limit that is not in force yet
// comes in force.

// Wait waits for n events of a key: see Limiter.Wait.
func (n *Node) Wait(ctx context.Context, key string, l Limit, events int64) error {
	return n.limits.limiter(l).Wait(ctx, key, events)
}

// Reserve takes events of a key so that they can be given back: see Limiter.Reserve.
func (n *Node) Reserve(ctx context.Context, key string, l Limit, events int64) (*Reservation, error) {
	return n.limits.limiter(l).Reserve(ctx, key, events)
}

// Hold takes events of a key until their number is known: see Limiter.Hold.
func (n *Node) Hold(ctx context.Context, key string, l Limit, events int64, ttl time.Duration) (*Hold, error) {
	return n.limits.limiter(l).Hold(ctx, key, events, ttl)
}

// Return gives events of a key back: see Limiter.Return.
func (n *Node) Return(ctx context.Context, key string, l Limit, events int64) (int64, error) {
	return n.limits.limiter(l).Return(ctx, key, events)
}

// Reset gives back all that a key has used: see Limiter.Reset.
func (n *Node) Reset(ctx context.Context, key string, l Limit) (int64, error) {
	return n.limits.limiter(l).Reset(ctx, key)
}

// Ban refuses everything asked of a key: see Limiter.Ban.
func (n *Node) Ban(ctx context.Context, key string, l Limit, d time.Duration) error {
	return n.limits.limiter(l).Ban(ctx, key, d)
}

// Unban lifts a ban: see Limiter.Unban.
func (n *Node) Unban(ctx context.Context, key string, l Limit) error {
	return n.limits.limiter(l).Unban(ctx, key)
}
