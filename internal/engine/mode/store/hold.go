package store

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/stint-go/stint/internal/engine/mode/fallback"
	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/replica"
)

// A pendingHold is one of this node's holds that was allowed without the backend, and that counts
// there as a pending write. With gossip, confirmed holds are tracked too, in case the backend loses them.
type pendingHold struct {
	of *Limit
	fallback.Hold
	confirmed bool
	at        int64
}

// A holdTracker is guarded by Coordinator.mu.
type holdTracker struct {
	byID    map[op.HoldID]pendingHold
	sweptAt int64 // when expired holds were last removed
}

// hold chooses the hold's number first, because the backend and the engine must agree on it.
func (l *Limit) hold(ctx context.Context, req *op.Request, res *op.Result) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx) // nobody could release the hold of an abandoned call
	x := l.c.x
	x.LockEngine()
	req.HoldNumber = x.Engine.NewHoldID(l.handle)
	x.UnlockEngine()
	req.HoldNumber = l.c.cfg.Backend.PlaceHold(req.Key, req.HoldNumber)
	err := l.decide(ctx, req, res)
	if err != nil || !res.OK || req.N == 0 {
		x.LockEngine()
		x.Engine.FreeHoldID(req.HoldNumber)
		x.UnlockEngine()
	} else if res.Receipt.Route == op.Store && (!res.Receipt.Confirmed || l.restoresHolds()) {
		l.c.track(l.holdID(req), pendingHold{l, fallback.NewHold(req, res.At), res.Receipt.Confirmed, res.At})
	}
	return err
}

// restoresHolds reports whether a restore can count the events of a hold that the backend has lost.
func (l *Limit) restoresHolds() bool {
	return l.c.cfg.DetectsLoss && !l.c.cfg.Leases && !l.handle.UsageBase().Slots
}

func (l *Limit) holdID(req *op.Request) op.HoldID {
	return op.HoldID{Maker: l.c.x.Self, Number: req.HoldNumber}
}

// Settle settles a hold in the backend and returns the overall outcome. The caller has
// already tried the engine, which returned engineErr; key is from before that attempt.
func (c *Coordinator) Settle(ctx context.Context, id op.HoldID, actual int64, key replica.HeldKey, engineErr error) error {
	l := c.x.Table.Lookup(key.Limit)
	if l != nil && l.Exempt(key.Hash, c.x.Now()) {
		actual = min(actual, key.Charged)
	}
	for _, strict := range c.strictLimits() {
		if strict.handle == l {
			defer strict.forgetDenial(key.Hash)
		}
	}
	h, tracked := c.untrack(id)
	if tracked && !h.confirmed {
		switch written := h.settle(actual); {
		case written <= 0:
		case h.of.pending.unanswered(h.Hash): // see sendRetry
			_ = c.queueRetry(retry{limit: h.of, key: h.Key, hash: h.Hash, n: written}) // if full, the events stay consumed
		default:
			h.of.refundOrRetry(ctx, h.Key, written, 0, nil)
		}
		return engineErr
	}
	if key.Limit == 0 {
		if err := c.settleInBackend(ctx, id, key.Hash, actual); err != ErrCircuitOpen {
			return err
		}
		return engineErr
	}
	if engineErr != nil || l == nil || !l.UsageBase().Strict {
		return engineErr
	}
	if err := c.settleOrRetry(ctx, id, key.Hash, actual); !errors.Is(err, replica.ErrNoHold) {
		return err
	}
	if tracked {
		h.settleLost(actual)
	}
	return nil // otherwise another node created the hold without the backend
}

// settleLost settles a hold that the backend has lost. A restore may have counted all its events.
func (h *pendingHold) settleLost(actual int64) {
	l, now := h.of, h.of.c.x.Now()
	if n := h.Refundable(now, actual); n > 0 && l.isCurrent(h.Hash, h.Mark) {
		l.queueCanceled(h.Key, h.Hash, now, n, h.at)
	}
}

// SettledByPeer ends the tracking of a hold that another node has settled. It does not call the
// backend, so the engine may be locked, and what has been written stays consumed.
func (c *Coordinator) SettledByPeer(id op.HoldID, actual int64) {
	if h, ok := c.untrack(id); ok && !h.confirmed {
		h.settle(actual)
	}
}

// settle adjusts the hold's pending write to actual events. It returns how many of the events to
// refund have already been written.
func (h *pendingHold) settle(actual int64) (written int64) {
	l, now := h.of, h.of.c.x.Now()
	if excess := actual - h.N; excess > 0 {
		l.queueWrite(h.Key, h.Hash, now, excess, excess, neverUrgent, unansweredTake{})
		return 0
	}
	return l.refundPending(h.Hash, h.Refundable(now, actual), h.Mark)
}

func (c *Coordinator) settleInBackend(ctx context.Context, id op.HoldID, hash uint64, actual int64) error {
	return c.Call(ctx, func(ctx context.Context) error { return c.cfg.Backend.Settle(ctx, id, hash, actual) })
}

func (c *Coordinator) settleOrRetry(ctx context.Context, id op.HoldID, hash uint64, actual int64) error {
	err := c.settleInBackend(ctx, id, hash, actual)
	if err != nil && !errors.Is(err, replica.ErrNoHold) {
		return c.queueRetry(retry{id: id, hash: hash, n: actual})
	}
	return err
}

// track remembers h until it is settled, if there is capacity. Expired holds make room, at most once
// per second.
func (c *Coordinator) track(id op.HoldID, h pendingHold) {
	now, capacity := c.x.Now(), fallback.MaxHolds
	if h.confirmed { // leave room for an outage
		capacity /= 10
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.holds.byID) >= capacity && now-c.holds.sweptAt >= int64(time.Second) {
		c.holds.sweptAt = now
		maps.DeleteFunc(c.holds.byID, func(_ op.HoldID, h pendingHold) bool { return h.Until <= now })
	}
	if len(c.holds.byID) < capacity {
		c.holds.byID[id] = h
	}
}

// untrack removes and returns a tracked hold.
func (c *Coordinator) untrack(id op.HoldID) (h pendingHold, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h, ok = c.holds.byID[id]
	delete(c.holds.byID, id)
	return h, ok
}
