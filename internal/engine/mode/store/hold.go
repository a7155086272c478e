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

// A trackedHold is one of this node's holds whose settlement may need more than Backend.Settle.
type trackedHold struct {
	of *Limit
	fallback.Hold
	// confirmed reports that the backend has allowed the hold, which is tracked only in case the backend
	// loses it; see restoresHolds. Otherwise the backend knows no hold, and gets its events as a pending write.
	confirmed bool
	at        int64 // when it was allowed
}

// A holdTracker is guarded by Coordinator.mu.
type holdTracker struct {
	byID    map[op.HoldID]trackedHold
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
		return err
	}
	confirmed := res.Receipt.Confirmed
	if res.Receipt.Route == op.Store && (!confirmed || l.restoresHolds()) {
		l.c.track(l.holdID(req), trackedHold{of: l, Hold: fallback.NewHold(req, res.At), confirmed: confirmed, at: res.At})
	}
	return nil
}

// restoresHolds reports whether a restore can count the events of a hold that the backend has lost.
func (l *Limit) restoresHolds() bool {
	return l.c.cfg.DetectsLoss && !l.c.cfg.Leases && !l.handle.UsageBase().Slots
}

func (l *Limit) holdID(req *op.Request) op.HoldID {
	return op.HoldID{Maker: l.c.x.Self, Number: req.HoldNumber}
}

// settleFacts is what a node knows about a hold that its engine has just tried to settle.
type settleFacts struct {
	unconfirmed   bool // this node has allowed it without the backend
	engineKnows   bool
	engineSettled bool
	strict        bool // its limit
}

// A settleRoute is where a settlement goes after the engine.
type settleRoute int

const (
	toPendingWrite settleRoute = iota // adjust the write that carries the hold's events
	toBackendOnce                     // the backend's response is the outcome
	toBackendRetry                    // queue a retry if the backend fails
	engineOnly                        // the engine's outcome is final
)

func routeSettlement(f settleFacts) settleRoute {
	switch {
	case f.unconfirmed:
		return toPendingWrite
	case !f.engineKnows:
		// Another node may have made the hold without replicating it. Only the backend can say whether it
		// exists, so a failure is returned and not retried.
		return toBackendOnce
	case f.engineSettled && f.strict:
		return toBackendRetry
	}
	return engineOnly
}

// Settle settles a hold in the backend and returns the overall outcome. The caller has
// already tried the engine, which returned engineErr; key is from before that attempt.
func (c *Coordinator) Settle(ctx context.Context, id op.HoldID, actual int64, key replica.HeldKey, engineErr error) error {
	l := c.x.Table.Lookup(key.Limit)
	if l != nil && l.Exempt(key.Hash, c.x.Now()) { // an exempt key is not charged for an excess
		actual = min(actual, key.Charged)
	}
	for _, strict := range c.strictLimits() {
		if strict.handle == l {
			defer strict.forgetDenial(key.Hash)
		}
	}
	h, tracked := c.untrack(id)
	facts := settleFacts{
		unconfirmed:   tracked && !h.confirmed,
		engineKnows:   key.Limit != 0,
		engineSettled: engineErr == nil,
		strict:        l != nil && l.UsageBase().Strict,
	}
	switch routeSettlement(facts) {
	case toPendingWrite:
		written := h.adjustWrite(actual)
		h.refundWritten(ctx, written)
		return engineErr
	case toBackendOnce:
		err := c.settleInBackend(ctx, id, key.Hash, actual)
		if err == ErrCircuitOpen {
			return engineErr
		}
		return err
	case toBackendRetry:
		err := c.settleOrRetry(ctx, id, key.Hash, actual)
		if !errors.Is(err, replica.ErrNoHold) {
			return err
		}
		// The backend has lost the hold, or another node has made it without the backend. The engine has
		// settled it, so neither is an error.
		if tracked {
			h.settleLost(actual)
		}
		return nil
	default: // engineOnly
		return engineErr
	}
}

// refundWritten refunds n events of an unconfirmed hold that have been sent to the backend.
func (h *trackedHold) refundWritten(ctx context.Context, n int64) {
	if n <= 0 {
		return
	}
	l := h.of
	if l.pending.unanswered(h.Hash) { // the backend may not have the events yet; see sendRetry
		_ = l.c.queueRetry(retry{limit: l, key: h.Key, hash: h.Hash, n: n}) // if full, the events stay consumed
		return
	}
	l.refundOrRetry(ctx, h.Key, n, 0, nil)
}

// settleLost settles a hold that the backend has lost. A restore may have counted all its events.
func (h *trackedHold) settleLost(actual int64) {
	l, now := h.of, h.of.c.x.Now()
	if n := h.Refundable(now, actual); n > 0 && l.isCurrent(h.Hash, h.Mark) {
		l.queueCanceled(h.Key, h.Hash, now, n, h.at)
	}
}

// SettledByPeer ends the tracking of a hold that another node has settled. It does not call the
// backend, so the engine may be locked, and what has been written stays consumed.
func (c *Coordinator) SettledByPeer(id op.HoldID, actual int64) {
	h, tracked := c.untrack(id)
	if tracked && !h.confirmed {
		h.adjustWrite(actual)
	}
}

// adjustWrite adjusts the hold's pending write to actual events. It returns how many of the events to
// refund have already been written.
func (h *trackedHold) adjustWrite(actual int64) (written int64) {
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
func (c *Coordinator) track(id op.HoldID, h trackedHold) {
	now, capacity := c.x.Now(), fallback.MaxHolds
	if h.confirmed { // leave room for an outage
		capacity /= 10
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.holds.byID) >= capacity && now-c.holds.sweptAt >= int64(time.Second) {
		c.holds.sweptAt = now
		maps.DeleteFunc(c.holds.byID, func(_ op.HoldID, h trackedHold) bool { return h.Until <= now })
	}
	if len(c.holds.byID) < capacity {
		c.holds.byID[id] = h
	}
}

// untrack removes and returns a tracked hold.
func (c *Coordinator) untrack(id op.HoldID) (h trackedHold, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h, ok = c.holds.byID[id]
	delete(c.holds.byID, id)
	return h, ok
}
