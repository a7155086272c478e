package store

import (
	"context"

	"github.com/stint-go/stint/internal/engine/op"
)

// charge makes its events a pending write, so the backend applies them once even if it is failing
// now. It then peeks at one more event. That peek delivers the write, and fills res.
func (l *Limit) charge(ctx context.Context, req *op.Request, res *op.Result) error {
	c, now := l.c, l.c.executor.Now()
	p := l.policyFor(req.Hash, now)
	writes := 0
	if !l.handle.Exempt(req.Hash, now) {
		l.handle.ChargeDef(req.Hash, now) // moves a blocked key without usage back to its limit's definition
		// The write is queued first, so that no other request restores a lost key with these events too.
		var wake bool
		writes, wake = l.queueWrite(req.Key, req.Hash, now, req.N, req.N, l.chargeUrgentAt(&p, req.Hash, now), unansweredTake{})
		if wake {
			defer c.wake()
		}
	}
	c.executor.Record(req)
	l.forgetDenial(req.Hash)         // its wait is now too short
	if p.constant && c.available() { // a blocked key's peek does not reach the backend
		l.flushKey(ctx, req.Hash)
	}
	next := req.Peek(1)
	for range max(writes, 1) { // a request carries only the oldest write
		err := l.tryDecide(ctx, c.executor.Now(), &next, res, false)
		if asFailure(err) != nil {
			return l.fallback.Decide(c.retryAfter(), req, res)
		}
		if err == nil && res.Banned && res.Source != op.SourceStrict && c.available() { // the table has answered the peek
			l.flushKey(ctx, req.Hash)
		}
		if err != nil || res.Source != op.SourceStrict {
			return err
		}
	}
	return nil
}

// chargeUrgentAt returns the size at which the write of a charge below Near becomes urgent.
func (l *Limit) chargeUrgentAt(p *Policy, hash uint64, now int64) int64 {
	if !l.c.nearEnabled(p) {
		return neverUrgent
	}
	used, _ := l.usage(hash, now)
	return l.urgentAt(p, used)
}
