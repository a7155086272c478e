package stint

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/bits"
	"sync/atomic"
	"time"

	"github.com/stint-go/stint/internal/ownermode"
	"github.com/stint-go/stint/internal/saturate"
	"github.com/stint-go/stint/internal/strictmode"
	"github.com/stint-go/stint/internal/table"
	"github.com/stint-go/stint/internal/waitq"
)

var (
	// ErrNever is returned by [Limiter.Wait] for more events than the limit can allow at once.
	ErrNever = errors.New("request exceeds the limit's capacity: request fewer events or raise the limit")
	// ErrQueueFull is returned by [Limiter.Wait] if the key has 1,000 waiters on this node.
	ErrQueueFull = errors.New("too many waiters for this key: try again later")
)

// A WaitError reports that a wait would outlast the context's deadline. It wraps
// [context.DeadlineExceeded].
type WaitError struct {
	Wait time.Duration // the estimated minimum wait
}

// Error returns a message that includes the estimated wait.
func (e *WaitError) Error() string {
	return fmt.Sprintf("wait would take %v: %v", e.Wait, context.DeadlineExceeded)
}

// Unwrap returns [context.DeadlineExceeded].
func (e *WaitError) Unwrap() error { return context.DeadlineExceeded }

// Wait blocks until it can consume n events for key, and then for a leaky bucket's Delay.
// Waiters for one key on one node are served in order. In [Shared] mode, nodes take turns,
// which can add a few milliseconds per node when events are scarce. In [Owner] mode, the key's
// owner serves nodes in turn. Wait notices a refund, a changed limit or a lifted ban within a
// second.
//
// If the wait is certain to outlast ctx's deadline, Wait returns a [*WaitError] at once. For
// windows, the estimate can be up to one window short. Wait also returns [ErrNever],
// [ErrQueueFull], the context's error and the errors of [Limiter.Take]. After an error
// nothing is consumed, except possibly if ctx ended during a call to a store or an owner.
func (l *Limiter) Wait(ctx context.Context, key string, n int64) error {
	if err := l.check(n); err != nil || n == 0 {
		return err
	}
	req := waitRequest{key: key, hash: l.state.table.Hash(key), n: n}
	delay, err := l.takeInTurn(ctx, &req)
	if err != nil || delay == 0 {
		return err
	}
	resets := l.state.table.Resets()
	if err := sleep(ctx, delay); err != nil {
		if l.state.table.ResetSince(req.hash, resets) {
			return err
		}
		if req.owner.OK {
			req.owner.Undo(ctx, n)
		} else if req.strict.res.OK {
			l.state.strict.Undo(context.WithoutCancel(ctx), &req.strict.req, &req.strict.res)
		} else {
			l.refund(req.hash, n, req.mark)
		}
		return err
	}
	return nil
}

// waitRequest is one call of Wait.
type waitRequest struct {
	key  string
	hash uint64
	n    int64

	// Once the take is allowed, one of these identifies it for a refund.
	mark   table.Row
	strict strictReceipt
	owner  ownermode.Call
}

// strictReceipt is what undoing a strict take requires.
type strictReceipt struct {
	req strictmode.Request
	res strictmode.Result
}

// takeInTurn waits to reach the front of the queue, then until the take is allowed.
func (l *Limiter) takeInTurn(ctx context.Context, req *waitRequest) (delay time.Duration, err error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	queues, key := &l.node.queues, waitq.Key{Limit: l.state.table.ID(), Hash: req.hash}
	w, ahead, ok := queues.Join(key, req.n)
	if !ok {
		return 0, ErrQueueFull
	}
	defer queues.Leave(key, w)
	if err := l.checkDeadline(ctx, req, ahead); err != nil {
		return 0, err
	}
	select {
	case <-w.Front():
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	for {
		var d Decision
		err := l.awaitNodeTurn(ctx, req, &d)
		if err == nil && !d.OK {
			err = l.tryTake(ctx, req, &d)
		}
		if err != nil {
			return 0, err
		}
		if d.OK {
			l.observe(req.hash, req.key, l.node.now(), req.n, &d)
			return d.Delay, nil
		}
		if err := l.checkDeadline(ctx, req, 0); err != nil {
			return 0, err
		}
		if err := l.sleepUntilRetry(ctx, req, d.RetryAfter); err != nil {
			return 0, err
		}
	}
}

// awaitNodeTurn keeps waiters on different nodes from taking the same events. Each node acts
// in its own time slot, by which it has received the takes of the nodes before it. A bucket's
// slots end when the events are due, so that no refill is wasted; the events are then
// borrowed and d is OK. Otherwise the caller must take them.
func (l *Limiter) awaitNodeTurn(ctx context.Context, req *waitRequest, d *Decision) error {
	t, handle := l.node.table, l.state.table
	blocked, yielded := false, false
	for def := handle.Def(); def.Shared && !l.state.usesStore(def) && l.state.owner.Load() == nil && t.Nodes() > 1; def = handle.Def() {
		limit := l.LimitFor(req.key)
		peek := t.Peek(handle, req.hash, l.node.now(), req.n)
		if limit.Events <= 0 || peek.OK && !blocked && limit.Burst/req.n >= int64(t.Nodes()) {
			return nil
		}
		l.node.mu.Lock()
		turn := l.node.engine.Turn(l.node.now(), handle.ID(), req.hash)
		l.node.mu.Unlock()
		slot := min(turn.Slot, roundTime(req.n, limit)/int64(turn.Nodes+1))
		if slot <= max(turn.Delay, minSlot) {
			return nil // events are due faster than nodes can take turns
		}
		wait := time.Duration(peek.RetryAfter)
		if peek.OK {
			wait = time.Duration(slot * int64(turn.Rank))
			alone := !blocked && turn.Known && !turn.Contended
			if yielded || alone || endsWithin(ctx, 2*wait) {
				l.tookTurn(req)
				return nil
			}
		} else if err := l.checkDeadline(ctx, req, 0); err != nil {
			return err
		} else if turn.Known && handle.DefFor(req.hash, l.node.now()).Kind == table.Bucket {
			if lead := time.Duration(slot * int64(turn.Nodes-turn.Rank)); wait > lead {
				wait -= lead
			} else if req.mark = handle.MarkFor(req.hash, l.node.now()); l.borrow(d, req.hash, l.node.now(), req.n) {
				l.tookTurn(req)
				return nil
			}
		}
		blocked, yielded = blocked || !peek.OK, peek.OK
		if err := sleep(ctx, min(wait, pollInterval)); err != nil {
			return err
		}
	}
	return nil
}

func (l *Limiter) tookTurn(req *waitRequest) {
	l.node.mu.Lock()
	defer l.node.mu.Unlock()
	l.node.engine.TookTurn(l.state.table.ID(), req.hash)
}

const (
	minSlot  = int64(250 * time.Microsecond) // timers cannot keep shorter slots apart
	maxRound = int64(500 * time.Millisecond)
)

// roundTime returns the time available for all nodes' slots, for takes of n events.
func roundTime(n int64, l Limit) int64 {
	if l.Algorithm == FixedWindow || l.Algorithm == SlidingLog {
		return min(int64(l.Per)/4, maxRound)
	}
	return min(refillTime(n, l), maxRound)
}

// pollInterval is how often the first waiter checks whether it can proceed early.
const pollInterval = time.Second

// sleepUntilRetry sleeps for at most wait. It polls, because a refund, a changed limit or a
// lifted ban can shorten the wait.
func (l *Limiter) sleepUntilRetry(ctx context.Context, req *waitRequest, wait time.Duration) error {
	for wait > pollInterval {
		if err := sleep(ctx, pollInterval); err != nil {
			return err
		}
		d, err := l.peek(ctx, req, req.n)
		if err != nil || d.RetryAfter == Never { // the next attempt reports ErrNever
			return err
		}
		wait = min(wait-pollInterval, d.RetryAfter)
	}
	return sleep(ctx, wait)
}

// tryTake attempts the take. In memory it peeks first, so that waiting counts as a denial
// only if it loses a race or the table is full.
func (l *Limiter) tryTake(ctx context.Context, req *waitRequest, d *Decision) error {
	t, handle := l.node.table, l.state.table
	if l.usesStore() {
		req.strict = strictReceipt{req: strictmode.Request{Key: req.key, Hash: req.hash, N: req.n}}
		err := l.state.strict.Decide(ctx, &req.strict.req, &req.strict.res)
		d.fillStrict(l.state, &req.strict.res)
		return err
	}
	if o := l.state.owner.Load(); o != nil {
		req.owner = ownermode.Call{Op: ownermode.OpWait, Key: req.key, Hash: req.hash, N: req.n}
		return l.callOwner(ctx, o, &req.owner, d)
	}
	now := l.node.now()
	if peek := t.Peek(handle, req.hash, now, req.n); !peek.OK {
		l.decide(d, req.hash, req.n, peek)
		return nil
	}
	req.mark = handle.MarkFor(req.hash, now)
	l.decide(d, req.hash, req.n, t.Take(handle, req.hash, now, req.n))
	return nil
}

// peek returns the decision that a take of n events would get.
func (l *Limiter) peek(ctx context.Context, req *waitRequest, n int64) (d Decision, err error) {
	if !l.usesStore() {
		l.decide(&d, req.hash, n, l.node.table.Peek(l.state.table, req.hash, l.node.now(), n))
		if o := l.state.owner.Load(); o != nil && !d.OK { // an estimate may be short, but not long
			return l.peekOwner(ctx, o, req.key, n)
		}
		return d, nil
	}
	return l.peekStrict(ctx, req.key, req.hash, n)
}

// checkDeadline returns an error if req cannot be allowed in time behind ahead events.
func (l *Limiter) checkDeadline(ctx context.Context, req *waitRequest, ahead int64) error {
	wait, err := l.estimateWait(ctx, req, ahead)
	switch {
	case err != nil:
		return err
	case wait == Never:
		return fmt.Errorf("waiting for %d events under limit %s: %w", req.n, l.LimitFor(req.key), ErrNever)
	}
	if endsWithin(ctx, wait) {
		return &WaitError{wait}
	}
	return nil
}

// endsWithin reports whether ctx's deadline is less than d away.
func endsWithin(ctx context.Context, d time.Duration) bool {
	deadline, ok := ctx.Deadline()
	return ok && time.Until(deadline) < d
}

// estimateWait returns a lower bound on req's wait behind ahead events.
func (l *Limiter) estimateWait(ctx context.Context, req *waitRequest, ahead int64) (time.Duration, error) {
	limit := l.LimitFor(req.key)
	capacity, total := limit.Burst, saturate.Add(ahead, req.n)
	peek, err := l.peek(ctx, req, max(req.n, min(total, capacity)))
	if err != nil {
		return 0, err
	}
	wait := int64(peek.RetryAfter)
	switch {
	case wait == int64(Never) || limit.Events == 0 || capacity == 0:
	case limit.Algorithm == LeakyBucket: // include the Delay
		wait = max(wait, saturate.Add(int64(peek.ResetAfter), refillTime(ahead, limit)))
	case total > capacity && limit.Algorithm.hasBurst():
		wait = saturate.Add(wait, refillTime(total-capacity, limit))
	case total > capacity: // whole windows, the first of which may be about to end
		wait = saturate.Add(wait, mulDuration(max((total-1)/capacity-1, 0), int64(limit.Per)))
	}
	return time.Duration(wait), nil
}

// refillTime returns the time that n events take at l's rate, capped below Never.
func refillTime(n int64, l Limit) int64 {
	hi, lo := bits.Mul64(uint64(n), uint64(l.Per))
	if hi >= uint64(l.Events) {
		return int64(Never) - 1
	}
	d, _ := bits.Div64(hi, lo, uint64(l.Events))
	return int64(min(d, uint64(Never)-1))
}

// mulDuration multiplies two non-negative numbers, capped below Never.
func mulDuration(a, b int64) int64 {
	hi, lo := bits.Mul64(uint64(a), uint64(b))
	if hi != 0 {
		return int64(Never) - 1
	}
	return int64(min(lo, uint64(Never)-1))
}

// sleep waits for d or until ctx ends.
func sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// A Reservation is a take that can be canceled. If OK is true, the caller may act after Delay.
type Reservation struct {
	Decision
	limiter  *Limiter
	hash     uint64
	n        int64
	mark     table.Row
	strict   *strictReceipt  // nil unless the limit was strict
	owner    *ownermode.Call // nil unless its mode was Owner
	actAt    int64           // when Delay ends
	resets   uint64          // Limit.Resets before the take
	canceled atomic.Bool
}

// Reserve is [Limiter.Take] with the option to cancel, and returns the same errors.
//
// In [Local], [Strict] and [Owner] mode, a bucket lends future events: if n fits the burst,
// the reservation is OK and Delay says when to act. In [Shared] mode it is OK only if Take
// would be, because loans on many nodes could not be replicated in time.
func (l *Limiter) Reserve(ctx context.Context, key string, n int64) (*Reservation, error) {
	if err := l.check(n); err != nil {
		return nil, err
	}
	hash, resets := l.state.table.Hash(key), l.state.table.Resets()
	r, err := l.reserve(ctx, key, hash, n)
	if err == nil {
		r.hash, r.resets = hash, resets
		if r.Remaining == math.MaxInt64 {
			r.n = 0 // the key is unlimited, so there is nothing to refund
		}
	}
	return r, err
}

func (l *Limiter) reserve(ctx context.Context, key string, hash uint64, n int64) (*Reservation, error) {
	handle, now := l.state.table, l.node.now()
	if l.usesStore() {
		return l.reserveStrict(ctx, key, n)
	}
	if o := l.state.owner.Load(); o != nil {
		return l.reserveOwner(ctx, o, key, n)
	}
	r := &Reservation{limiter: l, hash: hash, n: n, mark: handle.MarkFor(hash, now)}
	l.decide(&r.Decision, hash, n, l.node.table.Take(handle, r.hash, now, n))
	if !r.OK && !handle.Def().Shared {
		l.borrow(&r.Decision, r.hash, now, n)
	}
	r.actAt = now + int64(r.Delay)
	l.observe(r.hash, key, now, n, &r.Decision)
	return r, nil
}

// borrow consumes n future events from a bucket. If it reports true, it has filled in d.
func (l *Limiter) borrow(d *Decision, hash uint64, now, n int64) bool {
	handle := l.state.table
	wait, ok := l.node.table.Borrow(handle, hash, now, n)
	if !ok {
		return false
	}
	if def := handle.DefFor(hash, now); def.Queue { // wait until the events ahead have drained, not just until n fit
		wait += def.Bucket.Interval(def.Bucket.Burst()) - def.Bucket.Interval(n)
	}
	l.decide(d, hash, 0, l.node.table.Peek(handle, hash, now, 0))
	d.OK, d.RetryAfter, d.Delay = true, 0, time.Duration(wait)
	return true
}

func (l *Limiter) reserveStrict(ctx context.Context, key string, n int64) (*Reservation, error) {
	s := &strictReceipt{req: strictmode.Request{Key: key, Hash: l.state.table.Hash(key), N: n, Op: strictmode.OpReserve}}
	if n == 0 {
		s.req.Op = strictmode.OpPeek
	}
	if err := l.state.strict.Decide(ctx, &s.req, &s.res); err != nil {
		return nil, err
	}
	r := &Reservation{limiter: l, n: n, strict: s}
	r.fillStrict(l.state, &s.res)
	r.actAt = l.node.now() + int64(r.Delay)
	l.observe(s.req.Hash, key, l.node.now(), n, &r.Decision)
	return r, nil
}

// Cancel refunds the reserved events on every node. It does nothing if the reservation was
// denied or already canceled. Events return to the window they came from, so canceling
// does not add to a later window. A bucket refunds only what it cannot have refilled since
// Delay ended. Nothing is refunded once a [Limiter.Reset] of the key has reached this node.
func (r *Reservation) Cancel() {
	if !r.OK || r.canceled.Swap(true) {
		return
	}
	handle := r.limiter.state.table
	n := r.n - handle.RegainedFor(r.hash, r.actAt, r.limiter.node.now(), 0)
	if n <= 0 || handle.ResetSince(r.hash, r.resets) {
		return
	}
	if r.owner != nil {
		r.owner.Undo(context.Background(), n)
	} else if r.strict != nil {
		r.strict.req.N = n
		r.limiter.state.strict.Undo(context.Background(), &r.strict.req, &r.strict.res)
	} else {
		r.limiter.refund(r.hash, n, r.mark)
	}
}

// refund refunds up to n events counted at mark and returns how many.
func (l *Limiter) refund(hash uint64, n int64, mark table.Row) int64 {
	return l.node.table.Refund(l.state.table, hash, l.node.now(), n, mark)
}

// Return refunds up to n unused events to key on every node, and returns how many. It never
// refunds more than the key's known usage, and for windows only usage in the current one.
// Takes that overflowed a full table (see [Stats.Overflowed]) cannot be refunded. To refund
// one specific take, use [Limiter.Reserve].
//
// It returns the errors of [Limiter.Take], or a [*StoreError] if a strict store fails. If a key's
// [Owner] is unreachable, the refund is made as in [Shared] mode. If it may have received the
// request, Return returns an error rather than refund twice.
func (l *Limiter) Return(ctx context.Context, key string, n int64) (int64, error) {
	if err := l.check(n); err != nil {
		return 0, err
	}
	handle := l.state.table
	if l.usesStore() {
		refunded, err := l.state.strict.Return(ctx, key, n)
		return refunded, publicError(err)
	}
	if o := l.state.owner.Load(); o != nil {
		return l.refundOwner(ctx, o, ownermode.OpReturn, key, n)
	}
	hash := handle.Hash(key)
	return l.refund(hash, n, handle.MarkFor(hash, l.node.now())), nil
}

// Reset refunds all of key's known usage on every node, and returns the amount. Usage that
// has not yet reached this node stays consumed. Events that several nodes reset
// concurrently are refunded once. Errors are as for [Limiter.Return].
func (l *Limiter) Reset(ctx context.Context, key string) (int64, error) {
	if l.err != nil {
		return 0, l.err
	}
	handle := l.state.table
	if handle.Def().Slots {
		return l.resetSlots(ctx, key)
	}
	if l.usesStore() {
		return l.Return(ctx, key, math.MaxInt64)
	}
	if o := l.state.owner.Load(); o != nil {
		handle.NoteReset(handle.Hash(key)) // the owner's update may arrive after a Cancel
		return l.refundOwner(ctx, o, ownermode.OpReset, key, 0)
	}
	node, hash := l.node, handle.Hash(key)
	var refunded int64
	node.withEngine(func(now int64) { refunded = node.resetLocked(now, handle, hash) })
	return refunded, nil
}

// resetLocked resets a key of a replicated limit.
func (n *Node) resetLocked(now int64, handle *table.Limit, hash uint64) int64 {
	if n.cluster == nil || n.finalFlushed || !handle.Def().Shared {
		n.engine.ClearHolds(now, handle, hash)
		return n.table.Reset(handle, hash, now)
	}
	return n.engine.Reset(now, handle, hash)
}
