package waitq_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-go/stint/internal/callopt"
	"github.com/stint-go/stint/internal/engine/turns"
	"github.com/stint-go/stint/internal/engine/waitq"
	"github.com/stint-go/stint/internal/testkit"
)

// A rivalBoard shows another node's claim for one slot, with the ticket 4, once this node has posted.
type rivalBoard struct {
	last turns.Claim
	ttl  time.Duration
}

func (*rivalBoard) Read() []turns.Claim { return nil }

func (b *rivalBoard) Post(own turns.Claim, ttl time.Duration) []turns.Claim {
	b.last, b.ttl = own, ttl
	return []turns.Claim{{Node: 2, Ticket: 4, N: 1}}
}

func TestAwaitSlots(t *testing.T) {
	errTry := errors.New("try failed")
	const never = -1
	// This node joins with the ticket 0, and moves behind its rival when it is served or gives up.
	movedBack := turns.Claim{Node: 1, Ticket: 5, N: 3}
	for name, tc := range map[string]struct {
		timeout time.Duration
		endsOn  int // the try that succeeds, or fails with tryErr
		tryErr  error
		want    error
		queued  int
		claim   turns.Claim
	}{
		"context has ended":    {endsOn: 1, want: context.DeadlineExceeded},
		"free slots":           {timeout: time.Second, endsOn: 1},
		"error before queuing": {timeout: time.Second, endsOn: 1, tryErr: errTry, want: errTry},
		"free once queued":     {timeout: time.Second, endsOn: 2, queued: 1},
		"error in the queue":   {timeout: time.Second, endsOn: 2, tryErr: errTry, want: errTry, queued: 1},
		"free after polling":   {timeout: time.Second, endsOn: 5, queued: 1, claim: movedBack},
		"gives up":             {timeout: time.Second, endsOn: never, want: context.DeadlineExceeded, queued: 1, claim: movedBack},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				var (
					q             waitq.Queues
					board         rivalBoard
					tries, queued int
				)
				ctx, cancel := context.WithTimeout(callopt.BeforeQueue(t.Context(), func() { queued++ }), tc.timeout)
				defer cancel()
				err := q.AwaitSlots(ctx, key, 3, &board, func(line *turns.Line) (bool, error) {
					tries++
					check(t, "try has a line", line != nil, tries > 1)
					if line != nil {
						line.Ahead(&board, 1, 3)
					}
					if tries != tc.endsOn {
						return false, nil
					}
					return tc.tryErr == nil, tc.tryErr
				})
				check(t, "error", err, tc.want)
				check(t, "calls of BeforeQueue", queued, tc.queued)
				check(t, "last claim", board.last, tc.claim)
				check(t, "its TTL", board.ttl, 0)
				check(t, "a new waiter is first", join(t, &q, 1, latest).AtFront(), true)
			})
		})
	}
}

func TestAwaitSlotsBehindAnotherWaiter(t *testing.T) {
	for capacity, want := range map[int]error{1: waitq.ErrFull, 2: context.DeadlineExceeded} {
		t.Run(fmt.Sprint("capacity ", capacity), func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				var q waitq.Queues
				var board rivalBoard
				first := join(t, &q, 1, q.Arrive())
				first.Line().Ahead(&board, 1, 1)
				first.Line().Join(&board, 1)
				ctx, cancel := context.WithTimeout(callopt.WithQueueCapacity(t.Context(), capacity), time.Second)
				defer cancel()
				err := q.AwaitSlots(ctx, key, 1, &board, func(*turns.Line) (bool, error) {
					t.Error("try was called out of turn")
					return true, nil
				})
				check(t, "error", err, want)
				check(t, "TTL of the first waiter's claim", board.ttl, turns.ClaimTTL)
				q.Leave(first, true)
				check(t, "Last", first.Last(), true)
			})
		})
	}
}

// The clock stands still, so only Wake can end a pause.
func TestAwaitSlotsServesInOrderOnWake(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		const callers = 4
		var (
			q      waitq.Queues
			free   atomic.Bool
			served atomic.Int64 // the last caller that got the slot
			wg     sync.WaitGroup
		)
		ctx, cancel := context.WithCancel(t.Context())
		defer wg.Wait()
		defer cancel()
		for i := range int64(callers) {
			wg.Go(func() {
				err := q.AwaitSlots(ctx, key, 1, nil, func(*turns.Line) (bool, error) { return free.Swap(false), nil })
				if err == nil {
					served.Store(i + 1)
				}
			})
			synctest.Wait()
		}
		for i := range int64(callers) {
			free.Store(true)
			q.Wake(key)
			synctest.Wait()
			check(t, "caller served", served.Load(), i+1)
		}
	})
}
