package owner

import (
	"context"
	"math"
	"time"

	"github.com/stint-go/stint/internal/callopt"
	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/ownership"
)

// An owner goes beyond the shares of a key only in a sector that is Closed. This file starts the round that closes it,
// has a call wait for that round, and says for how long the sector should stay closed.

// A sector stays closed for as long as the usage of the key that needs that, within these bounds. Otherwise a slow
// caller above its share would pay for a round with every take.
const (
	minClosed = int64(20 * time.Second)
	maxClosed = int64(time.Hour)
)

// anyCost stands for the events of an operation that needs a closed sector however little its key has used.
const anyCost = math.MaxInt64

// mayDecide reports whether this node, as a key's owner, has all of its usage and will get no more from its peers.
// If so, it keeps the sector closed unless n more events would have fit a share.
func (c *Coordinator) mayDecide(k shareKey, now, n int64) bool {
	shares := c.gate.Shares()
	share, capacity := k.size(shares, now)
	if capacity == 0 {
		return true
	}
	if shares.State(k.keyHash) != ownership.Closed {
		return false
	}
	if until := c.gate.Activity.NeededUntil(k.keyHash); share > 0 && until.Load() <= now+minClosed/2 {
		if r := c.exec.Table.Peek(k.limit, k.hash, now, 0); n > share-(capacity-r.Remaining) {
			until.Store(now + min(max(r.ResetAfter, minClosed), maxClosed))
		}
	}
	return true
}

// mayExecute is mayDecide for a call.
func (c *Coordinator) mayExecute(k *call, now int64) bool {
	n := int64(anyCost)
	switch shares := c.gate.Shares(); {
	case k.code == opSettle:
		return true
	case k.override != nil: // the new rate may have no shares, but the old one had
		return k.req.Limit.Undivided() || shares.Count() == 1 || shares.State(k.keyHash) == ownership.Closed
	case k.code == opTake, k.code == opWait, k.code == opHold, k.code == opCharge, k.req.Kind == op.Peek:
		n = k.req.N
	case k.req.Kind == op.Usage: // a read of an idle key must not keep other keys from their shares
		n = 0
	}
	return c.mayDecide(k.shareKey(), now, n)
}

// closeSectors starts to close the sectors that keep calls from being executed.
//
// It leaves that to the sync loop. On a node that is short of CPU, each wait for the engine's lock can take a turn of the
// run queue, and would hold up all later requests of the same peer.
func (c *Coordinator) closeSectors(calls []call, now int64) status {
	for i := range calls {
		if k := &calls[i]; !c.mayExecute(k, now) {
			c.gate.Activity.NeededUntil(k.keyHash).Store(now + minClosed/2) // mayDecide extends that
			c.exec.Engine.CloseSector(k.keyHash)
		}
	}
	c.cfg.Wake()
	return statusClosing
}

// awaitRound repeats an attempt that has returned errClosing, until the round has ended or the budget of ctx is spent. A
// peer holds the repeated request back until then, so it is not polled.
func (c *Coordinator) awaitRound(ctx context.Context, calls []call) (n int, err error) {
	expired := time.After(callopt.Budget(ctx, math.MaxInt64))
	for {
		now := c.exec.Now()
		if c.polling(now) { // this node froze during the wait
			now = c.catchUp(ctx)
		}
		shares, view := c.gate.Shares(), c.gate.View()
		if n, err = c.attempt(ctx, view, calls, now); err != errClosing {
			return n, err
		}
		if route, _ := calls[0].route(view); route == ownership.Remote { // the key has another owner by now
			return n, errRetry
		}
		select {
		case <-shares.Changed():
		case <-ctx.Done():
			return n, errUnavailable
		case <-expired:
			return n, errUnavailable
		}
	}
}

// RoundTimeout returns how long a call waits that needs a round. It does not block.
func (c *Coordinator) RoundTimeout() time.Duration {
	_, call := c.roundTimeouts()
	return call
}

// roundTimeouts returns how long a round waits for a peer, and how long a call waits that needs a round. By default, a
// silent peer gets 500 ms, a slow one 2 s, and the call 3 s: a slow owner responds before the round and after it.
func (c *Coordinator) roundTimeouts() (_ ownership.Patience, call time.Duration) {
	usual := c.retryTimeout(len(c.links.Load().slow) > 0)
	call = max(usual, c.retryTimeout(false)+5*throttledTimeout)
	slow := call - 2*throttledTimeout
	switch {
	case !c.cfg.Adaptive:
		slow, call = usual/2, usual
	case c.shortWaits.Load():
		slow, call = usual*6/4, usual*7/4 // within the second for which its clients wait
	}
	return ownership.Patience{Silent: int64(min(usual, slow)), Slow: int64(slow)}, call
}

// SharesPaused returns why no node takes a share at present.
func (c *Coordinator) SharesPaused() ownership.Pause { return c.gate.Shares().Pause() }
