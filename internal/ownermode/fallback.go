package ownermode

import (
	"context"
	"time"

	"github.com/stint-go/stint/internal/strictmode"
	"github.com/stint-go/stint/internal/table"
)

// fallBack performs k on this node after its owner has failed with cause. The log delivers the
// effect to the owner.
func (l *Limit) fallBack(ctx context.Context, k *Call, cause error) error {
	req := strictmode.Request{Key: k.Key, Hash: k.Hash, N: k.N}
	switch k.Op {
	case OpBan: // the caller has already recorded it
		return nil
	case OpReturn, opUndo:
		if cause == errUnknown { // a second refund would exceed the limit
			return cause
		}
		l.refundReplica(k)
		return nil
	case OpReset: // concurrent resets refund once
		hash, refunded := k.Hash, int64(0)
		l.c.cfg.WithEngine(func(now int64) { refunded = l.c.cfg.Reset(now, l.handle, hash) })
		k.Refunded = refunded
		l.record(k)
		return nil
	case OpHold:
		return l.fallBackHold(ctx, k, req)
	case OpCharge:
		var res strictmode.Result
		err := l.fallback.Charge(ctx, k.Key, k.Hash, k.N, &res)
		k.setFallback(&res)
		return err
	case OpPeek:
		req.Op = strictmode.OpPeek
	}
	var res strictmode.Result
	err := l.fallback.Decide(ctx, &req, &res)
	k.setFallback(&res)
	return err
}

func (l *Limit) refundReplica(k *Call) {
	l.c.apply(l.c.cfg.Self, k, k.at)
	l.record(k)
}

func (l *Limit) fallBackHold(ctx context.Context, k *Call, req strictmode.Request) error {
	cfg := &l.c.cfg
	req.Op, req.TTL, req.Hold.Maker = strictmode.OpHold, time.Duration(k.Duration), cfg.Self
	cfg.WithEngine(func(int64) { req.Hold.Number = cfg.Engine.NewHoldID(l.handle) })
	res, err := l.fallback.Hold(ctx, req)
	if err != nil || !res.OK || k.N == 0 {
		cfg.WithEngine(func(int64) { cfg.Engine.FreeHoldID(req.Hold.Number) })
	}
	k.setFallback(&res)
	k.receipt.hold = req.Hold.Number
	return err
}

// fallBackAll decides a batch of takes, all or none, by their failure policies.
func (c *Coordinator) fallBackAll(ctx context.Context, calls []Call) error {
	takes := make([]strictmode.Take, len(calls))
	for i := range calls {
		k := &calls[i]
		takes[i] = strictmode.Take{Limit: k.Limit.fallback, Request: strictmode.Request{Key: k.Key, Hash: k.Hash, N: k.N}}
	}
	_, err := c.fallback.TakeAll(ctx, takes)
	for i := range calls {
		calls[i].setFallback(&takes[i].Result)
	}
	return err
}

func (k *Call) setFallback(r *strictmode.Result) {
	k.Limit.c.setResult(k, r.At, table.Result{
		OK: r.OK, Remaining: r.Remaining, RetryAfter: int64(r.RetryAfter), ResetAfter: int64(r.ResetAfter),
	})
	k.Fallback = true
}
