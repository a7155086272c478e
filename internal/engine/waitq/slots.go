package waitq

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"
)

// ErrFull means that a key's queue has reached its capacity.
var ErrFull = errors.New("too many waiters for this key: try again later")

// slotPoll is the mean interval at which the first waiter looks for a slot that has expired or that
// another node has released. It varies, so that nodes in shared mode rarely take the same slot.
const slotPoll = 100 * time.Millisecond

// AwaitSlots calls try, in turn with key's other waiters, until it reports done. It returns try's
// error, [ErrFull] or the context's error. Callers that find no queue try in parallel.
func (q *Queues) AwaitSlots(ctx context.Context, key Key, try func() (done bool, err error)) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if q.freed(key) == nil {
		if done, err := try(); done || err != nil {
			return err
		}
	}
	w, _, ok := q.Join(ctx, key, 0)
	if !ok {
		return ErrFull
	}
	defer q.Leave(w, true)
	select {
	case <-w.Front():
	case <-ctx.Done():
	}
	for freed := q.freed(key); ctx.Err() == nil; {
		if done, err := try(); done || err != nil {
			return err
		}
		select {
		case <-freed:
		case <-time.After(slotPoll/2 + rand.N(slotPoll)):
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// Wake makes key's first waiter in [Queues.AwaitSlots], if any, try again.
func (q *Queues) Wake(key Key) {
	select {
	case q.freed(key) <- struct{}{}:
	default:
	}
}

// freed returns the channel that wakes key's first waiter, or nil if key has no waiters.
func (q *Queues) freed(key Key) chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	if line := q.byKey[key]; line != nil {
		return line.freed
	}
	return nil
}
