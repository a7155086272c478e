package stint

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/bits"
	"sync/atomic"
	"time"

	"github.com/stint-go/stint/internal/saturate"
	"github.com/stint-go/stint/internal/table"
)

var (
	// ErrNever is returned by Wait for more events than the limit ever holds at once.
	ErrNever = errors.New("no wait can help: ask for fewer events, or raise the limit")
	// ErrQueueFull is returned by Wait when 1,000 wait for the key on this node.
	ErrQueueFull = errors.New("too many wait for this key: try again later")
)

// A WaitError is a wait that cannot end in time. It is context.DeadlineExceeded.
type WaitError struct {
	Wait time.Duration // how long it would be, as far as can be seen
}

// Error says how long the wait would be.
func (e *WaitError) Error() string {
	return fmt.Sprintf("the wait would be %v: %v", e.Wait, context.DeadlineExceeded)
}

// Unwrap is context.DeadlineExceeded.
func (e *WaitError) Unwrap() error { return context.DeadlineExceeded }

// Wait waits until n events of a key are had. Those who wait for one key on one node are
// served in the order of their calls. Only the first of them takes, and not before it can
// be admitted: nothing is charged ahead, so that queues on many nodes do not add up to more
// than the limit. After a leaky bucket's admission it waits out the Delay, too.
//
// If the wait cannot end before the context's deadline, as far as can be seen, Wait fails
// at once with a WaitError. Whatever the error, nothing stays charged, but perhaps in a strict
// store that was being asked when the context ended. Other errors are ErrNever, ErrQueueFull,
// the context's, and those of Take.
func (l *Limiter) Wait(ctx context.Context, key string, n int64) error {
	if err := l.fit(n); err != nil || n == 0 {
		return err
	}
	q := question{key: key, hash: l.counted.table.Hash(key), n: n}
	at, delay, err := l.lineUp(ctx, &q)
	if err != nil || delay == 0 {
		return err
	}
	if err := sleep(ctx, delay); err != nil {
		if l.counted.table.Def().Strict {
			l.undo(context.WithoutCancel(ctx), &q, at)
		} else {
			l.refund(q.hash, n, at.row)
		}
		return err
	}
	return nil
}

// lineUp waits for its turn and then until the take is admitted. at is where it landed.
func (l *Limiter) lineUp(ctx context.Context, q *question) (at place, delay time.Duration, err error) {
	if err := ctx.Err(); err != nil {
		return at, 0, err
	}
	queues, key := &l.node.queues, queueKey{l.counted.table, q.hash}
	w, ahead, err := queues.join(key, q.n)
	if err != nil {
		return at, 0, err
	}
	defer queues.leave(key, w)
	if err := l.inTime(ctx, q, ahead); err != nil {
		return at, 0, err
	}
	select {
	case <-w.first:
	case <-ctx.Done():
		return at, 0, ctx.Err()
	}
	for {
		var d Decision
		if at, err = l.takeNow(ctx, q, &d); err != nil {
			return at, 0, err
		}
		if d.OK {
			l.notice(q.hash, q.key, l.node.now(), q.n, &d)
			return at, d.Delay, nil
		}
		if err := l.inTime(ctx, q, 0); err != nil {
			return at, 0, err
		}
		if err := l.rest(ctx, q, d.RetryAfter); err != nil {
			return at, 0, err
		}
	}
}

// lookAgain is how often the first in line looks whether its wait is over already.
const lookAgain = time.Second

// rest waits until a refused take may pass: no longer than was said then, and less if events
// are given back meanwhile, the limit is changed or a ban is lifted. Others wait behind it.
func (l *Limiter) rest(ctx context.Context, q *question, wait time.Duration) error {
	for wait > lookAgain {
		if err := sleep(ctx, lookAgain); err != nil {
			return err
		}
		d, err := l.look(ctx, q, q.n)
		if err != nil || d.RetryAfter == Never { // which the next take finds, too
			return err
		}
		wait = min(wait-lookAgain, d.RetryAfter)
	}
	return sleep(ctx, wait)
}

// takeNow takes, if that is admitted. A refusal in memory is not counted as one, but where somebody
// else was quicker, or the table has no room for the key.
func (l *Limiter) takeNow(ctx context.Context, q *question, d *Decision) (at place, err error) {
	t, handle := l.node.table, l.counted.table
	if handle.Def().Strict {
		return l.strictly(ctx, q, d)
	}
	now := l.node.now()
	if look := t.Peek(handle, q.hash, now, q.n); !look.OK {
		l.decide(d, q.n, look)
		return at, nil
	}
	at.row = t.Mark(handle, now)
	l.decide(d, q.n, t.Take(handle, q.hash, now, q.n))
	return at, nil
}

// look is what n events of a key would be told.
func (l *Limiter) look(ctx context.Context, q *question, n int64) (d Decision, err error) {
	if !l.counted.table.Def().Strict {
		l.decide(&d, n, l.node.table.Peek(l.counted.table, q.hash, l.node.now(), n))
		return d, nil
	}
	_, err = l.strictly(ctx, &question{key: q.key, hash: q.hash, n: n, verb: StorePeek}, &d)
	return d, err
}

// inTime says why events cannot be had in time behind so many others.
func (l *Limiter) inTime(ctx context.Context, q *question, ahead int64) error {
	wait, err := l.foresee(ctx, q, ahead)
	switch {
	case err != nil:
		return err
	case wait == Never:
		return fmt.Errorf("%d events of a limit of %s: %w", q.n, l.Limit(), ErrNever)
	}
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < wait {
		return &WaitError{wait}
	}
	return nil
}

// foresee is how long it takes at least until events can be had behind so many others.
func (l *Limiter) foresee(ctx context.Context, q *question, ahead int64) (time.Duration, error) {
	limit := l.Limit()
	most, all := limit.Burst, saturate.Add(ahead, q.n)
	look, err := l.look(ctx, q, max(q.n, min(all, most)))
	if err != nil {
		return 0, err
	}
	wait := int64(look.RetryAfter)
	switch {
	case wait == int64(Never) || limit.Events == 0 || most == 0:
	case limit.Algorithm == LeakyBucket: // the place in the queue has to be waited out
		wait = max(wait, saturate.Add(int64(look.ResetAfter), periods(ahead, limit)))
	case all > most && limit.Algorithm.hasBurst():
		wait = saturate.Add(wait, periods(all-most, limit))
	case all > most: // as many more windows, the first of which may end just now
		wait = saturate.Add(wait, times(max((all-1)/most-1, 0), int64(limit.Per)))
	}
	return time.Duration(wait), nil
}

// periods is how long n events take at a limit's rate.
func periods(n int64, l Limit) int64 {
	hi, lo := bits.Mul64(uint64(n), uint64(l.Per))
	if hi >= uint64(l.Events) {
		return int64(Never) - 1
	}
	d, _ := bits.Div64(hi, lo, uint64(l.Events))
	return int64(min(d, uint64(Never)-1))
}

// times is a·b for numbers of no sign, less than Never.
func times(a, b int64) int64 {
	hi, lo := bits.Mul64(uint64(a), uint64(b))
	if hi != 0 {
		return int64(Never) - 1
	}
	return int64(min(lo, uint64(Never)-1))
}

// sleep waits, no longer than the context.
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

// A Reservation is a take that can be given back. Its Decision says whether the events
// were had (OK), and after which Delay they may happen.
type Reservation struct {
	Decision
	limiter *Limiter
	hash    uint64
	n       int64
	mark    table.Row
	strict  *question // of a strict limit
	at      place
	done    atomic.Bool
}

// Reserve takes n events of a key so that they can be given back. In mode Local a bucket
// is taken from ahead of time, as long as n fits its burst: the reservation is OK, and its
// Delay says when the events may happen. In mode Shared it is OK only if Take would be,
// since what many nodes reserve ahead could not be told in time. It returns the errors of
// Take.
func (l *Limiter) Reserve(ctx context.Context, key string, n int64) (*Reservation, error) {
	if err := l.fit(n); err != nil {
		return nil, err
	}
	handle, now := l.counted.table, l.node.now()
	if handle.Def().Strict {
		return l.reserveStrictly(ctx, key, n)
	}
	r := &Reservation{limiter: l, hash: handle.Hash(key), n: n, mark: l.node.table.Mark(handle, now)}
	l.decide(&r.Decision, n, l.node.table.Take(handle, r.hash, now, n))
	if !r.OK && !handle.Def().Shared {
		if wait, ok := l.node.table.Borrow(handle, r.hash, now, n); ok {
			if def := handle.Def(); def.Queue { // not when there is room in the queue, but when all before it have gone
				wait += def.Bucket.Interval(def.Bucket.Burst()) - def.Bucket.Interval(n)
			}
			l.decide(&r.Decision, 0, l.node.table.Peek(handle, r.hash, now, 0))
			r.OK, r.RetryAfter, r.Delay = true, 0, time.Duration(wait)
		}
	}
	l.notice(r.hash, key, now, n, &r.Decision)
	return r, nil
}

func (l *Limiter) reserveStrictly(ctx context.Context, key string, n int64) (_ *Reservation, err error) {
	q := &question{key: key, hash: l.counted.table.Hash(key), n: n, verb: StoreReserve}
	if n == 0 {
		q.verb = StorePeek
	}
	r := &Reservation{limiter: l, strict: q}
	if r.at, err = l.strictly(ctx, q, &r.Decision); err != nil {
		return nil, err
	}
	l.notice(q.hash, key, l.node.now(), n, &r.Decision)
	return r, nil
}

// Cancel gives back exactly what was taken, once, on every node; nothing if the
// reservation was refused. What was taken from a window comes back to that window, and is
// gone with it.
func (r *Reservation) Cancel() {
	if !r.OK || r.done.Swap(true) {
		return
	}
	if r.strict != nil {
		r.limiter.undo(context.Background(), r.strict, r.at)
	} else {
		r.limiter.refund(r.hash, r.n, r.mark)
	}
}

// refund gives events back where mark says, and returns how many.
func (l *Limiter) refund(hash uint64, n int64, mark table.Row) int64 {
	return l.node.table.Refund(l.counted.table, hash, l.node.now(), n, mark)
}

// Return gives n events of a key back that were taken and then not used, on every node. It
// returns how many of them were: never more than the key is seen to have used, so that
// nothing lifts a key above full, and of a window only what was taken from the present
// one. To give back a certain take, and not more than it took, use Reserve and Cancel.
func (l *Limiter) Return(ctx context.Context, key string, n int64) (int64, error) {
	if err := l.fit(n); err != nil {
		return 0, err
	}
	handle := l.counted.table
	if handle.Def().Strict {
		return l.returnStrictly(ctx, key, n)
	}
	return l.refund(handle.Hash(key), n, l.node.table.Mark(handle, l.node.now())), nil
}

// Reset gives back all that a key is seen to have used, on every node, and returns how
// much that was. What this node has not heard of yet stays charged.
func (l *Limiter) Reset(ctx context.Context, key string) (int64, error) {
	if l.err != nil {
		return 0, l.err
	}
	handle := l.counted.table
	if handle.Def().Strict {
		return l.returnStrictly(ctx, key, math.MaxInt64)
	}
	return l.node.table.Reset(handle, handle.Hash(key), l.node.now()), nil
}

// fit says why n events cannot be decided on.
func (l *Limiter) fit(n int64) error {
	if l.err != nil {
		return l.err
	}
	if n < 0 {
		return errNegative(n)
	}
	return nil
}
