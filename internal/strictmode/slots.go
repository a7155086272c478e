package strictmode

import (
	"context"
	"errors"
	"time"

	"github.com/stint-go/stint/internal/engine"
	"github.com/stint-go/stint/internal/table"
)

// recoveryMargin is how long after this node's last backend failure a node may still have made
// holds without the backend.
const recoveryMargin = int64(2 * time.Second)

// decideSlots performs an OpHold or OpPeek of a concurrency limit.
//
// Slots have no pending writes, which could outlive their holds. Instead, while a key has a hold
// that the backend may lack, a request must fit the engine's holds too.
func (l *Limit) decideSlots(ctx context.Context, req Request) (res Result, err error) {
	if err := ctx.Err(); err != nil {
		return res, err
	}
	c, e, p := l.c, l.c.cfg.Engine, l.policyFor(req.Hash, l.c.cfg.Now())
	ctx = context.WithoutCancel(ctx) // an abandoned call would occupy a slot until its TTL
	failure := ErrCircuitOpen
	if res.At = c.cfg.Now(); c.available() && (!p.constant || p.def.Kind == table.Unlimited && req.consumes() > 0) {
		failure = l.decideInBackend(ctx, &p, &req, &res)
	}
	n := req.consumes()
	stored := n > 0 && (res.OK || outcomeUnknown(failure))
	c.cfg.WithEngine(func(now int64) {
		if p.constant {
			if res.setFromTable(p.def, n, e.PeekSlots(now, l.handle, req.Hash, req.N)); !res.OK {
				l.handle.CountDenial(n)
			}
		} else if failure != nil {
			l.fallbackSlots(&p, &req, now, &res)
		} else if at := c.lastFailure.Load(); res.OK && at != neverFailed && e.SlotsHeldSince(now, l.handle, req.Hash, at+recoveryMargin) {
			r := e.PeekSlots(now, l.handle, req.Hash, req.N)
			if res.Remaining = min(res.Remaining, r.Remaining-n); !r.OK {
				res.setFromTable(l.handle.Def(), n, r)
				l.handle.CountDenial(n)
			}
		}
		if res.OK && n > 0 {
			err = e.RecordSlots(now, l.handle, req.Hash, req.Hold.Number, n, now+int64(req.TTL))
		}
	})
	switch { // if these fail, the hold expires in the backend
	case !stored || res.OK && err == nil:
	case failure != nil:
		_ = c.queueRetry(retry{id: req.Hold})
	default:
		_ = c.settleOrRetry(ctx, req.Hold, req.Hash, 0)
	}
	return res, err
}

// fallbackSlots decides req by the failure policy. The engine must be locked.
func (l *Limit) fallbackSlots(p *Policy, req *Request, now int64, res *Result) {
	e, n := l.c.cfg.Engine, req.consumes()
	r := e.PeekSlots(now, l.handle, req.Hash, req.N)
	switch _, banned := l.usage(req.Hash, now); {
	case banned, r.RetryAfter == int64(forever):
	case p.OnFailure == FailLocal:
		r = e.PeekOwnSlots(now, l.handle, req.Hash, req.N)
	case p.OnFailure == FailOpen:
		r.OK, r.RetryAfter = true, 0
	case p.OnFailure == FailClosed:
		r = table.Result{RetryAfter: int64(l.c.retryAfter(now))}
	}
	if r.OK {
		r.Remaining = max(r.Remaining-n, 0)
	} else if p.OnFailure == FailPeers { // Stats adds the denials of the other policies
		l.handle.CountDenial(n)
	}
	l.byFallback[p.OnFailure].add(r.OK, n)
	res.setFromTable(l.handle.Def(), n, r)
	res.Source = SourceFallback
}

// Renew calls renew, which renews a hold in the backend, through the circuit breaker. If the
// engine has renewed the hold, the outcome does not matter; see decideSlots.
func (c *Coordinator) Renew(ctx context.Context, renew func(context.Context) error) error {
	err := c.call(ctx, renew)
	if errors.Is(err, ErrCircuitOpen) {
		return engine.ErrNoHold
	}
	return err
}
