package stint

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/stint-go/stint/internal/strictmode"
	"github.com/stint-go/stint/internal/table"
)

// A Limiter is a limit bound to a node, which saves a lookup on every take. It follows the
// limit's name: after [Node.SetLimit] it uses the new definition. It is safe for concurrent
// use.
type Limiter struct {
	node      *Node
	state     *limitState
	err       error // why the limit is unavailable; state is then nil
	requested Limit // the unavailable limit
}

// Limiter returns a Limiter for l, replacing any other definition with the same name.
//
// If l is invalid, needs a missing store or exceeds [Config.MaxLimits], the error is logged
// and returned by [Limiter.Err] and [Limiter.Take], and [Limiter.Allow] denies everything.
func (n *Node) Limiter(l Limit) *Limiter {
	lim := n.limits.limiter(l)
	if lim.err == nil && *lim.state.current.Load() != l.withDefaults() {
		if err := n.SetLimit(l); err != nil {
			return &Limiter{node: n, err: err, requested: l}
		}
	}
	if lim.err != nil {
		n.cfg.Logger.Error("limit unavailable: denying all of its requests", "limit", l.displayName(), "err", lim.err)
	}
	return lim
}

// Allow consumes one event for key if the limit permits it, and returns the decision. An
// invalid limit denies with a RetryAfter of [Never]; see [Limiter.Err].
func (l *Limiter) Allow(key string) (d Decision) {
	l.take(key, 1, &d)
	return d
}

// AllowN is [Limiter.Allow] for n events, all or none. A negative n is denied. An n of 0
// consumes nothing, and is denied if the key is banned or in debt (beyond its limit).
func (l *Limiter) AllowN(key string, n int64) (d Decision) {
	l.take(key, n, &d)
	return d
}

// Take is [Limiter.AllowN] with a context and an error. A denial is not an error. An error
// means that no decision was made: the limit is unavailable, n is negative, ctx ended, or
// [ErrHoldRequired].
//
// Only [Strict] and [Owner] limits use ctx; the other modes never block. If the store or the
// owner fails, [Limit.OnFailure] decides and Take returns no error.
func (l *Limiter) Take(ctx context.Context, key string, n int64) (d Decision, err error) {
	if err := l.check(n); err != nil {
		return d, err
	}
	if l.usesStore() {
		err = l.takeStrict(ctx, key, n, &d)
		return d, err
	}
	if o := l.state.owner.Load(); o != nil {
		if err = ctx.Err(); err == nil {
			err = l.takeOwner(ctx, o, key, n, &d)
		}
		return d, err
	}
	l.take(key, n, &d)
	return d, nil
}

// Peek reports whether [Limiter.Allow] would allow an event, without consuming it.
func (l *Limiter) Peek(key string) Decision { return l.PeekN(key, 1) }

// PeekN reports whether [Limiter.AllowN] would allow n events, without consuming them.
func (l *Limiter) PeekN(key string, n int64) (d Decision) {
	if l.err != nil || n < 0 {
		l.denyInvalid(&d)
		return d
	}
	handle := l.state.table
	if l.usesStore() {
		d, _ = l.peekStrict(context.Background(), key, handle.Hash(key), n)
		return d
	}
	if o := l.state.owner.Load(); o != nil {
		d, _ = l.peekOwner(context.Background(), o, key, n)
		return d
	}
	hash, now := handle.Hash(key), l.node.now()
	if handle.Def().Slots {
		return l.peekSlots(hash, n)
	}
	l.decide(&d, hash, 0, l.node.table.Peek(handle, hash, now, n))
	l.markBanned(&d, hash, now)
	return d
}

// Limit returns the active definition, or the requested one if [Limiter.Err] is not nil.
func (l *Limiter) Limit() Limit {
	if l.err != nil {
		return l.requested
	}
	return *l.state.current.Load()
}

// Err returns the reason the limit is invalid or unavailable, or nil.
func (l *Limiter) Err() error { return l.err }

// take is the hot path. It fills the caller's Decision in place. Returning one by value
// costs a sixth of a take, because the copy defeats the CPU's store forwarding.
func (l *Limiter) take(key string, n int64, d *Decision) {
	if l.err != nil || n < 0 {
		l.denyInvalid(d)
		return
	}
	s := l.state
	def := s.table.Def() // loaded before the shard lock, so that the load does not wait for it
	if def.Slots {
		l.denyWithoutHold(d)
		return
	}
	if s.usesStore(def) {
		_ = l.takeStrict(context.Background(), key, n, d)
		return
	}
	if o := s.owner.Load(); o != nil {
		_ = l.takeOwner(context.Background(), o, key, n, d)
		return
	}
	hash := s.table.Hash(key)
	l.node.table.Prefetch(hash)
	now := l.node.now()
	r := l.node.table.Take(s.table, hash, now, n)
	d.fill(s, def, r)
	if !r.OK {
		d.Banned = l.node.table.Banned(s.table, hash, now)
	} else if def.Queue {
		l.setDelay(d, hash, n, r)
	}
	if sampler := &l.node.sampler; sampler.Draws(hash, now, n, r.OK) {
		recordSample(sampler, s, key, now, n, d)
	}
}

// takeStrict is take for a strict limit. The only possible error is the context's.
//
//go:noinline
func (l *Limiter) takeStrict(ctx context.Context, key string, n int64, d *Decision) error {
	req := strictmode.Request{Key: key, Hash: l.state.table.Hash(key), N: n}
	if n == 0 {
		req.Op = strictmode.OpPeek
	}
	var res strictmode.Result
	if err := l.state.strict.Decide(ctx, &req, &res); err != nil {
		return err
	}
	d.fillStrict(l.state, &res)
	l.observe(req.Hash, key, res.At, n, d)
	return nil
}

func (l *Limiter) peekStrict(ctx context.Context, key string, hash uint64, n int64) (d Decision, err error) {
	var res strictmode.Result
	err = l.state.strict.Decide(ctx, &strictmode.Request{Key: key, Hash: hash, N: n, Op: strictmode.OpPeek}, &res)
	d.fillStrict(l.state, &res)
	l.markBanned(&d, hash, res.At)
	return d, err
}

func (d *Decision) fillStrict(s *limitState, res *strictmode.Result) {
	d.OK, d.Limit, d.Remaining, d.Source = res.OK, s.name, res.Remaining, Source(res.Source)
	d.RetryAfter, d.ResetAfter, d.Delay, d.Banned = res.RetryAfter, res.ResetAfter, res.Delay, res.Banned
}

// markBanned sets d.Banned if d is a denial and this node knows of a ban on the key.
func (l *Limiter) markBanned(d *Decision, hash uint64, now int64) {
	d.Banned = d.Banned || !d.OK && l.node.table.Banned(l.state.table, hash, now)
}

// decide fills d from the table's result for n events.
func (l *Limiter) decide(d *Decision, hash uint64, n int64, r table.Result) {
	def := l.state.table.Def()
	d.fill(l.state, def, r)
	if def.Queue && r.OK {
		l.setDelay(d, hash, n, r)
	}
}

// fill must stay small enough to inline.
func (d *Decision) fill(s *limitState, def *table.Def, r table.Result) {
	d.OK = r.OK
	d.Limit = s.name
	d.Remaining = r.Remaining
	d.RetryAfter = time.Duration(r.RetryAfter)
	d.ResetAfter = time.Duration(r.ResetAfter)
	d.Source = SourceLocal
	if def.Shared {
		d.Source = SourceShared
	}
}

// setDelay sets the time until the events ahead in a leaky bucket have drained.
//
//go:noinline
func (l *Limiter) setDelay(d *Decision, hash uint64, n int64, r table.Result) {
	// At time 0, an override that decided the take has not expired in the meantime.
	if def := l.state.table.DefFor(hash, 0); def.Queue {
		d.Delay = time.Duration(max(r.ResetAfter-def.Bucket.Interval(n), 0))
	}
}

// denyInvalid denies a request with an unavailable limit or a negative count.
func (l *Limiter) denyInvalid(d *Decision) {
	d.Limit = l.requested.displayName()
	if l.state != nil {
		d.Limit = l.state.name
	}
	d.RetryAfter = Never
}

// check returns the reason a request for n events cannot be decided, or nil.
func (l *Limiter) check(n int64) error {
	if l.err == nil && l.state.table.Def().Slots {
		return l.errHoldRequired()
	}
	return l.checkHold(n)
}

// checkHold is check for a hold, which every algorithm supports.
func (l *Limiter) checkHold(n int64) error {
	if l.err != nil {
		return l.err
	}
	if n < 0 {
		return errNegative(n)
	}
	return nil
}

func errNegative(n int64) error {
	return fmt.Errorf("negative event count %d: use 1 or more, or 0 to peek", n)
}

// Never is the RetryAfter of a take that waiting cannot help, such as one that exceeds the
// limit's capacity. It is the largest Duration, so adding to it overflows.
const Never = time.Duration(math.MaxInt64)

// A Decision is the result of a take. The zero Decision is a denial.
type Decision struct {
	// OK reports whether the events are allowed. A denial consumes nothing.
	OK bool
	// Banned reports whether the take was denied because the key is banned.
	Banned bool
	// Limit is the name of the limit that decided, or its text if it has no
	// name.
	Limit string
	// Remaining is the number of events that could be taken now, from 0 to the burst.
	// It can drop between takes as usage arrives from peers.
	Remaining int64
	// RetryAfter is zero if OK. Otherwise it is the positive time until the same take
	// would be allowed, assuming no other takes, or [Never]. It includes repaying any
	// debt. For windows it can be up to 5% short while node clocks converge.
	RetryAfter time.Duration
	// ResetAfter is the time until the full budget is available, assuming no other takes.
	ResetAfter time.Duration
	// Delay is how long the caller must wait before acting on an allowed take. Only
	// leaky buckets and reservations set it.
	Delay time.Duration
	// Source identifies the count that the decision was based on.
	Source Source
}

// A Source identifies the count that a [Decision] was based on.
type Source uint8

const (
	// SourceLocal is this node's own count.
	SourceLocal Source = iota
	// SourceShared is this node's count plus the usage replicated from its peers, if any.
	// A strict limit reports it below [Limit.Near] and for bans that the node knows.
	SourceShared
	// SourceStrict is the strict store.
	SourceStrict
	// SourceFallback is the [Limit.OnFailure] policy, applied because the store or the key's
	// owner failed.
	SourceFallback
	// SourceOwner is the count of the key's owner or, for a denial, this node's replica of it.
	SourceOwner
)

var sourceNames = [...]string{"local", "shared", "strict", "fallback", "owner"}

// String returns "local", "shared", "strict", "fallback" or "owner".
func (s Source) String() string { return wordOf("source", sourceNames[:], s) }

// MarshalText returns the name of s, or an error if s is not a defined Source.
func (s Source) MarshalText() ([]byte, error) { return marshalWord("source", sourceNames[:], s) }

// UnmarshalText accepts the names that [Source.String] returns.
func (s *Source) UnmarshalText(text []byte) (err error) {
	*s, err = parseWord[Source]("source", sourceNames[:], string(text))
	return err
}
