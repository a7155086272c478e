package store

import (
	"context"
	"math"
	"time"

	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/storeapi"
	"github.com/stint-go/stint/internal/engine/table"
	"github.com/stint-go/stint/internal/saturate"
)

// undo refunds exactly what an allowed request consumed. If the backend fails, the events may stay
// consumed there.
func (l *Limit) undo(ctx context.Context, req *op.Request, res *op.Result) error {
	if l.handle.Exempt(req.Hash, l.c.x.Now()) {
		return nil
	}
	defer l.forgetDenial(req.Hash)
	err := l.c.x.Do(req, res)
	if receipt := req.Receipt; receipt.Confirmed {
		l.refundOrRetry(ctx, req.Key, req.N, receipt.StoreMark, l.refundDate(req.Hash, receipt))
	} else if written := l.refundPending(req.Hash, req.N, receipt.Mark); written > 0 {
		_, _ = l.refundInBackend(ctx, req.Key, written, 0, ownRefund(l.logDate(req.Hash, receipt.Mark)))
	}
	return err
}

// refundDate returns nil unless the key's definition has changed since the receipt.
func (l *Limit) refundDate(hash uint64, r *op.Receipt) *storeapi.RefundDate {
	now := l.c.x.Now()
	if *r.StoreDef == *l.handle.UsageDef(hash, now) {
		return nil
	}
	d := storeapi.RefundDate{Window: time.Duration(r.Mark.Per)}
	if d.Window == 0 {
		d.Age = time.Duration(now - r.Mark.Start)
	}
	return &d
}

// logDate dates events that have no mark in the backend, or returns nil unless they are in a sliding log.
// Without a date, a refund would remove the log's newest events.
func (l *Limit) logDate(hash uint64, mark table.Row) *storeapi.RefundDate {
	now := l.c.x.Now()
	if l.handle.UsageDef(hash, now).Kind != table.Log || mark.Per != 0 {
		return nil
	}
	return &storeapi.RefundDate{Age: time.Duration(now - mark.Start)}
}

// ownRefund describes a refund of the node's own events, all of which its table can repeat. date may be nil.
func ownRefund(date *storeapi.RefundDate) storeapi.Refund {
	return storeapi.Refund{Knowledge: storeapi.Knowledge{Replicated: math.MaxInt64}, Date: date}
}

// resetAll is the amount that makes a backend reset a key in all windows, together with its holds.
const resetAll = math.MaxInt64

// refund performs a return or a reset. Unsent events are refunded first, even if the backend then
// fails. req is then changed to the return that has been made.
func (l *Limit) refund(ctx context.Context, req *op.Request, res *op.Result) error {
	x, n := l.c.x, min(req.N, resetAll-1)
	fate := keepEntry
	if req.Kind == op.Reset {
		n, fate = resetAll, evictEntry
	}
	if err := ctx.Err(); err != nil || n == 0 {
		return err
	}
	l.returnLeases(ctx, req.Hash, fate) // or they would be refunded as usage
	defer l.forgetDenial(req.Hash)
	l.restoreAfterChange(ctx, req.Key, req.Hash)
	if req.Kind == op.Return && l.handle.Exempt(req.Hash, x.Now()) {
		return nil
	}
	refunded := l.cancelPending(req.Hash, n)
	if req.Kind == op.Return {
		n -= refunded
	}
	var err error
	if n > 0 {
		var more int64
		known := x.Table.KeptUsage(l.handle, req.Hash, x.Now()) - refunded
		more, err = l.refundInBackend(ctx, req.Key, n, 0, storeapi.Refund{Knowledge: storeapi.Knowledge{Replicated: max(known, 0)}})
		refunded = saturate.Add(refunded, more)
	}
	if err != nil || req.Kind == op.Return {
		req.Kind, req.N = op.Return, refunded
	}
	_ = x.Do(req, res) // cannot fail
	res.Refunded = refunded
	return err
}

func (l *Limit) refundInBackend(ctx context.Context, key string, n, mark int64, about storeapi.Refund) (refunded int64, err error) {
	spec := l.specFor(l.policy.Load(), l.handle.Hash(key))
	err = l.c.Call(ctx, func(ctx context.Context) (err error) {
		refunded, err = l.c.cfg.Backend.Return(ctx, spec, key, n, mark, about)
		return err
	})
	return refunded, err
}

// refundOrRetry refunds in the backend, and queues a retry if that certainly failed.
func (l *Limit) refundOrRetry(ctx context.Context, key string, n, mark int64, date *storeapi.RefundDate) {
	if _, err := l.refundInBackend(ctx, key, n, mark, ownRefund(date)); err != nil && !outcomeUnknown(err) {
		_ = l.c.queueRetry(retry{limit: l, key: key, n: n, mark: mark}) // if full, the events stay consumed
	}
}

// refundPending removes n events that were allowed without the backend from the pending writes, and
// returns how many had already been written. Both refund to the current window, so events of an
// earlier window are not refunded.
func (l *Limit) refundPending(hash uint64, n int64, mark table.Row) (written int64) {
	if !l.isCurrent(hash, mark) {
		return 0
	}
	return n - l.cancelPending(hash, n)
}

// isCurrent reports whether mark is in the current window, or still counts in a sliding log.
func (l *Limit) isCurrent(hash uint64, mark table.Row) bool {
	now := l.c.x.Now()
	if def := l.handle.UsageDef(hash, now); def.Kind == table.Log {
		return now-mark.Start < def.Log.Per()
	}
	return mark.Per == 0 || mark.Start == l.handle.MarkFor(hash, now).Start
}
