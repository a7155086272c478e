package stint

import (
	"context"
	"fmt"
	"time"

	"github.com/stint-go/stint/internal/strictmode"
	"github.com/stint-go/stint/internal/table"
)

// A Take is one request in [Node.TakeAll]: N events for a key under a limit.
type Take struct {
	Limit   Limit
	Limiter *Limiter // if set, replaces Limit and saves a lookup
	Key     string
	N       int64 // 0 means 1
}

// A Taker makes rate limit decisions. [Node] implements it, and the middleware accepts it.
type Taker interface {
	Take(ctx context.Context, key string, l Limit, n int64) (Decision, error)
}

var _ Taker = (*Node)(nil)

// Allow consumes one event for key if l permits it, and returns the decision. An invalid
// limit denies; [Node.Take] returns the reason. For a fixed limit, a [Limiter] is faster.
//
// Allow and the other per-key methods of Node define l on first use. A Limit value that the
// node has not seen replaces the definition with the same name. A value it has seen does
// not, so a caller with an old value cannot undo [Node.SetLimit]. The node remembers at
// least the last 2 × [Config.MaxLimits] values.
func (n *Node) Allow(key string, l Limit) (d Decision) {
	n.limits.limiter(l).take(key, 1, &d)
	return d
}

// AllowN consumes events for key under l. See [Limiter.AllowN].
func (n *Node) AllowN(key string, l Limit, events int64) (d Decision) {
	n.limits.limiter(l).take(key, events, &d)
	return d
}

// Take is [Node.AllowN] with a context and an error. See [Limiter.Take].
func (n *Node) Take(ctx context.Context, key string, l Limit, events int64) (Decision, error) {
	return n.limits.limiter(l).Take(ctx, key, events)
}

// Peek reports whether [Node.Allow] would allow an event. It consumes nothing, but defines l.
func (n *Node) Peek(key string, l Limit) Decision { return n.limits.limiter(l).Peek(key) }

// PeekN is [Node.Peek] for several events.
func (n *Node) PeekN(key string, l Limit, events int64) Decision {
	return n.limits.limiter(l).PeekN(key, events)
}

// stackTakes is the number of non-strict takes that TakeAll handles without allocating.
const stackTakes = 8

// TakeAll performs all of the takes or none, and reports whether they were allowed. It
// writes the decision for takes[i] to into[i]; into must be at least as long as takes. Takes
// of the same key and limit add up. An error means that no decision was made, as in
// [Limiter.Take].
//
// If ok is false, nothing was consumed, even where a decision is OK: that only means the take
// would have fit together with those before it. Retry after the longest RetryAfter. Only
// the takes that are not OK count as denied in [Stats].
//
// Strict takes go to the store in one call.
// The call is skipped if all of them stay within their [Limit.Near].
//
// [Owner] takes of one key are atomic and need one request. Different owners, and then the other
// modes, decide in turn, and a denial refunds the takes before it.
func (n *Node) TakeAll(ctx context.Context, takes []Take, into []Decision) (ok bool, err error) {
	if len(into) < len(takes) {
		return false, fmt.Errorf("TakeAll: len(into) is %d, need at least len(takes) = %d", len(into), len(takes))
	}
	if ok, decided := n.takeAllFast(takes, into); decided {
		return ok, nil
	}
	return n.takeAllGeneral(ctx, takes, into)
}

// fastTakes is the number of takes that takeAllFast handles.
const fastTakes = 4

// takeAllFast is TakeAll for a few valid takes that have a Limiter and need only the table.
// Otherwise decided is false and nothing is consumed. Its loops are separate so that
// their variables stay in registers.
func (n *Node) takeAllFast(takes []Take, into []Decision) (ok, decided bool) {
	if len(takes) > fastTakes {
		return false, false
	}
	var asks [fastTakes]table.Ask
	var results [fastTakes]table.Result
	for i := range takes {
		l := takes[i].Limiter
		if l == nil || l.err != nil || l.node != n || takes[i].N < 0 {
			return false, false
		}
		s := l.state
		if def := s.table.Def(); def.Slots || s.usesStore(def) || def.Queue || s.owner.Load() != nil {
			return false, false
		}
		asks[i].Limit, asks[i].N = s.table, orOne(takes[i].N)
	}
	for i := range takes {
		asks[i].Hash = asks[i].Limit.Hash(takes[i].Key)
	}
	now := n.now()
	ok = n.table.TakeAll(asks[:len(takes)], now, results[:len(takes)])
	for i := range takes {
		d := &into[i]
		d.fill(takes[i].Limiter.state, asks[i].Limit.Def(), results[i])
		d.Banned, d.Delay = false, 0
	}
	for i := range takes {
		// If ok is false, a take that is OK was neither consumed nor denied.
		if a := &asks[i]; !results[i].OK || ok && n.sampler.Draws(a.Hash, now, 1, true) {
			takes[i].Limiter.observe(a.Hash, takes[i].Key, now, a.N, &into[i])
		}
	}
	return ok, true
}

// takeAllGeneral is TakeAll for any takes.
func (n *Node) takeAllGeneral(ctx context.Context, takes []Take, into []Decision) (ok bool, err error) {
	var askBuf [stackTakes]table.Ask
	var resultBuf [stackTakes]table.Result
	var limiterBuf [stackTakes]*Limiter
	asks, results, limiters := askBuf[:0], resultBuf[:], limiterBuf[:0]
	if len(takes) > stackTakes {
		results = make([]table.Result, len(takes))
	}
	anyStrict, anyOwner := false, false
	for i := range takes {
		t := &takes[i]
		l := t.Limiter
		if l == nil {
			l = n.limits.limiter(t.Limit)
		}
		if err := n.checkTake(l, t.N); err != nil {
			return false, fmt.Errorf("take %d: %w", i, err)
		}
		handle := l.state.table
		anyStrict = anyStrict || l.usesStore()
		anyOwner = anyOwner || l.state.owner.Load() != nil
		limiters = append(limiters, l)
		asks = append(asks, table.Ask{Limit: handle, Hash: handle.Hash(t.Key), N: orOne(t.N)})
	}
	if anyOwner {
		return n.takeAllOwner(ctx, takes, limiters, asks, into)
	}
	if anyStrict {
		return n.takeAllStrict(ctx, takes, limiters, asks, into)
	}
	now := n.now()
	ok = n.table.TakeAll(asks, now, results[:len(asks)])
	for i, l := range limiters {
		into[i] = Decision{}
		l.decide(&into[i], asks[i].Hash, asks[i].N, results[i])
		if ok || !results[i].OK { // otherwise this take was neither consumed nor denied
			l.observe(asks[i].Hash, takes[i].Key, now, asks[i].N, &into[i])
		}
	}
	return ok, nil
}

// checkTake returns the reason this node cannot decide a take, or nil.
func (n *Node) checkTake(l *Limiter, events int64) error {
	if l.err == nil && l.node != n {
		return fmt.Errorf("limiter for %s belongs to another node", l.state.name)
	}
	return l.check(events)
}

func orOne(n int64) int64 {
	if n == 0 {
		return 1
	}
	return n
}

// takeAllStrict is TakeAll with at least one strict limit.
func (n *Node) takeAllStrict(ctx context.Context, takes []Take, limiters []*Limiter, asks []table.Ask, into []Decision) (bool, error) {
	batch := make([]strictmode.Take, len(takes))
	for i, l := range limiters {
		batch[i].Limit = l.state.strict
		batch[i].Request = strictmode.Request{Key: takes[i].Key, Hash: asks[i].Hash, N: asks[i].N}
	}
	ok, err := n.strict.TakeAll(ctx, batch)
	if err != nil {
		clear(into[:len(takes)])
		return false, err
	}
	for i, l := range limiters {
		res := &batch[i].Result
		into[i].fillStrict(l.state, res)
		if ok || !res.OK {
			l.observe(asks[i].Hash, takes[i].Key, res.At, asks[i].N, &into[i])
		}
	}
	return ok, nil
}

// Wait blocks until it can consume events for key under l. See [Limiter.Wait].
func (n *Node) Wait(ctx context.Context, key string, l Limit, events int64) error {
	return n.limits.limiter(l).Wait(ctx, key, events)
}

// Reserve makes a take that can be canceled. See [Limiter.Reserve].
func (n *Node) Reserve(ctx context.Context, key string, l Limit, events int64) (*Reservation, error) {
	return n.limits.limiter(l).Reserve(ctx, key, events)
}

// Hold consumes an estimate that is settled later. See [Limiter.Hold].
func (n *Node) Hold(ctx context.Context, key string, l Limit, events int64, ttl time.Duration) (*Hold, error) {
	return n.limits.limiter(l).Hold(ctx, key, events, ttl)
}

// Return refunds events to key under l. See [Limiter.Return].
func (n *Node) Return(ctx context.Context, key string, l Limit, events int64) (int64, error) {
	return n.limits.limiter(l).Return(ctx, key, events)
}

// Reset refunds all of key's usage under l. See [Limiter.Reset].
func (n *Node) Reset(ctx context.Context, key string, l Limit) (int64, error) {
	return n.limits.limiter(l).Reset(ctx, key)
}

// Ban denies all requests for key under l for d. See [Limiter.Ban].
func (n *Node) Ban(ctx context.Context, key string, l Limit, d time.Duration) error {
	return n.limits.limiter(l).Ban(ctx, key, d)
}

// Unban lifts a ban. See [Limiter.Unban].
func (n *Node) Unban(ctx context.Context, key string, l Limit) error {
	return n.limits.limiter(l).Unban(ctx, key)
}

// Banned reports whether this node knows of an active ban of key under the limit with l's name.
// It neither defines the limit nor contacts a strict store.
func (n *Node) Banned(key string, l Limit) bool {
	if l.Name == "" {
		l.Name = l.String()
	}
	s := n.limits.named(l.Name)
	return s != nil && n.table.Banned(s.table, s.table.Hash(key), n.now())
}
