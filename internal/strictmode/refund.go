package strictmode

import (
	"context"
	"math"
	"time"

	"github.com/stint-go/stint/internal/saturate"
	"github.com/stint-go/stint/internal/table"
)

// Undo refunds exactly what an allowed request consumed. res is the result of its Decide.
func (l *Limit) Undo(ctx context.Context, req *Request, res *Result) {
	if res.uncounted || l.exempt(req.Key, l.c.cfg.Now()) {
		return
	}
	l.refundInMemory(req.Key, req.Hash, req.N, res.row)
	if res.pending {
		l.refundPending(ctx, req.Key, req.Hash, req.N, res.row)
	} else if req.N > 0 {
		l.refundOrRetry(l.dateRefund(ctx, req.Hash, res), req.Key, req.N, res.Mark)
	}
}

// dateRefund supplies a [RefundDate] if the key's definition has changed since res.
func (l *Limit) dateRefund(ctx context.Context, hash uint64, res *Result) context.Context {
	now := l.c.cfg.Now()
	if res.def == nil || *res.def == *l.handle.UsageDef(hash, now) {
		return ctx
	}
	d := RefundDate{Window: time.Duration(res.row.Per)}
	if d.Window == 0 {
		d.Age = time.Duration(now - res.row.Start)
	}
	return context.WithValue(ctx, refundDateKey{}, d)
}

// Return refunds up to n events of key and returns how many. n = math.MaxInt64 resets the
// key in all windows. Unsent events are refunded first, even if the backend then fails.
func (l *Limit) Return(ctx context.Context, key string, n int64) (refunded int64, err error) {
	if err := ctx.Err(); err != nil || n == 0 {
		return 0, err
	}
	l.restoreAfterChange(ctx, key)
	if n == math.MaxInt64 {
		return l.reset(ctx, key)
	}
	if l.exempt(key, l.c.cfg.Now()) {
		return 0, nil
	}
	hash := l.handle.Hash(key)
	mark := l.handle.MarkFor(hash, l.c.cfg.Now())
	refunded = l.cancelPending(hash, n)
	if refunded < n {
		var more int64
		more, err = l.refundInBackend(ctx, key, n-refunded, 0)
		refunded = saturate.Add(refunded, more)
	}
	l.refundInMemory(key, hash, refunded, mark)
	return refunded, err
}

func (l *Limit) reset(ctx context.Context, key string) (int64, error) {
	hash := l.handle.Hash(key)
	canceled := l.cancelPending(hash, math.MaxInt64)
	refunded, err := l.refundInBackend(ctx, key, math.MaxInt64, 0)
	if err != nil {
		l.refundInMemory(key, hash, canceled, l.handle.MarkFor(hash, l.c.cfg.Now()))
		return canceled, err
	}
	for _, count := range []*table.Limit{l.handle, l.local.Load()} {
		if count == l.handle && l.c.cfg.Reset != nil {
			l.c.cfg.WithEngine(func(now int64) { l.c.cfg.Reset(now, count, hash) })
		} else if count != nil {
			l.c.cfg.Table.Reset(count, count.Hash(key), l.c.cfg.Now())
		}
	}
	return saturate.Add(canceled, refunded), nil
}

func (l *Limit) refundInMemory(key string, hash uint64, n int64, mark table.Row) {
	l.c.cfg.Table.Refund(l.handle, hash, l.c.cfg.Now(), n, mark)
	l.refundLocal(key, n, mark)
}

func (l *Limit) refundInBackend(ctx context.Context, key string, n, mark int64) (refunded int64, err error) {
	spec := l.specFor(l.policy.Load(), l.handle.Hash(key))
	err = l.c.call(ctx, func(ctx context.Context) (err error) {
		refunded, err = l.c.cfg.Backend.Return(ctx, spec, key, n, mark)
		return err
	})
	return refunded, err
}

// refundOrRetry refunds in the backend, and queues a retry if that certainly failed.
func (l *Limit) refundOrRetry(ctx context.Context, key string, n, mark int64) {
	if _, err := l.refundInBackend(ctx, key, n, mark); err != nil && !outcomeUnknown(err) {
		_ = l.c.queueRetry(retry{limit: l, key: key, n: n, mark: mark}) // if full, the events stay consumed
	}
}

// refundPending refunds events that were allowed without the backend: from the pending
// writes first, then in the backend. Both refund to the current window, so events of an
// earlier window are not refunded.
func (l *Limit) refundPending(ctx context.Context, key string, hash uint64, n int64, mark table.Row) {
	if !l.isCurrent(hash, mark) {
		return
	}
	if flushed := n - l.cancelPending(hash, n); flushed > 0 {
		_, _ = l.refundInBackend(ctx, key, flushed, 0) // on failure the events stay consumed
	}
}

// isCurrent reports whether mark is in the current window, or still counts in a sliding log.
func (l *Limit) isCurrent(hash uint64, mark table.Row) bool {
	now := l.c.cfg.Now()
	if def := l.handle.UsageDef(hash, now); def.Kind == table.Log {
		return now-mark.Start < def.Log.Per()
	}
	return mark.Per == 0 || mark.Start == l.handle.MarkFor(hash, now).Start
}
