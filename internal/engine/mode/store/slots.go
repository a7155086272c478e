package store

import (
	"context"
	"errors"
	"time"

	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/replica"
	"github.com/stint-go/stint/internal/engine/table"
)

// recoveryMargin is how long after this node's last backend failure a node may still have made
// holds without the backend.
const recoveryMargin = int64(2 * time.Second)

// decideSlots performs a hold or a peek of a concurrency limit.
//
// Slots have no pending writes, which could outlive their holds. Instead, while a key has a hold
// that the backend may lack, a request must fit the engine's holds too.
func (l *Limit) decideSlots(ctx context.Context, req *op.Request, res *op.Result) (err error) {
	c, now := l.c, l.c.x.Now()
	p, holds := l.policyFor(req.Hash, now), req.Consumes() > 0
	ctx = context.WithoutCancel(ctx) // every error below must be a failure of the backend
	*res = op.Result{}
	failure := ErrCircuitOpen
	if !p.constant || p.def.Kind == table.Unlimited && holds { // the override may end before the hold
		failure = l.decideInBackend(ctx, now, &p, req, res)
	}
	stored := holds && (failure == nil && res.OK || outcomeUnknown(failure))
	switch {
	case p.constant:
		err = c.x.Do(req, res)
	case failure != nil:
		err = l.fallback.Decide(c.retryAfter(), req, res)
	case res.OK:
		err = l.confirmSlots(req, res)
	}
	switch { // if these fail, the hold expires in the backend
	case !stored || res.OK && err == nil:
	case failure != nil:
		_ = c.queueRetry(retry{id: l.holdID(req)})
	default:
		_ = c.settleOrRetry(ctx, retry{id: l.holdID(req), hash: req.Hash})
	}
	return err
}

// confirmSlots records what the backend has allowed, unless holds that it may lack leave no room.
func (l *Limit) confirmSlots(req *op.Request, res *op.Result) (err error) {
	x := l.c.x
	now := x.LockEngine()
	defer x.UnlockEngine()
	failedAt := l.c.loss.suspectedAt.Load()
	if failedAt != never && x.Engine.SlotsHeldSince(now, l.handle, req.Hash, failedAt+recoveryMargin) {
		r := x.Peek(now, req, req.N)
		if !r.OK {
			x.Deny(now, req, r, res)
			return nil
		}
		res.Remaining = min(res.Remaining, r.Remaining-req.Consumes())
	}
	if req.Consumes() > 0 {
		_, err = x.Grant(now, req, res)
	}
	return err
}

// Renew calls renew, which renews a hold in the backend, through the circuit breaker. If the
// engine has renewed the hold, the outcome does not matter; see decideSlots.
func (c *Coordinator) Renew(ctx context.Context, renew func(context.Context) error) error {
	err := c.Call(ctx, renew)
	if errors.Is(err, ErrCircuitOpen) {
		return replica.ErrNoHold
	}
	return err
}
