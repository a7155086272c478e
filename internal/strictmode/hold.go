package strictmode

import (
	"context"
	"errors"
	"time"

	"github.com/stint-go/stint/internal/engine"
	"github.com/stint-go/stint/internal/table"
)

const maxTrackedHolds = 100_000

// A trackedHold is a hold of this node that is counted somewhere besides the engine and the
// backend: in a pending write or in a FailLocal count.
type trackedHold struct {
	limit   *Limit
	key     string
	hash    uint64
	n       int64
	at      int64
	resets  uint64 // Limit.Resets at that time
	until   int64
	mark    table.Row
	pending bool  // created without the backend
	local   int64 // events in the FailLocal count
}

// Hold is Decide for OpHold. It also records an allowed hold in the engine, and returns
// the engine's error if that fails.
func (l *Limit) Hold(ctx context.Context, req Request) (res Result, err error) {
	if l.handle.Def().Slots {
		return l.decideSlots(ctx, req)
	}
	if err := l.Decide(ctx, &req, &res); err != nil {
		return res, err
	}
	c := l.c
	h := trackedHold{limit: l, key: req.Key, hash: req.Hash, n: req.N, pending: res.pending}
	c.cfg.WithEngine(func(now int64) { // a snapshot must see both the usage and the record, or neither
		res.At, h.until, h.mark = now, now+int64(req.TTL), l.handle.MarkFor(h.hash, now)
		h.at, h.resets = now, l.handle.Resets()
		if h.pending {
			p := l.policyFor(h.hash, now)
			l.fallback(&p, &req, now, &res)
		} else if res.OK && h.n > 0 && !res.uncounted {
			c.cfg.Table.Spend(l.handle, h.hash, now, h.n, false)
		}
		if res.OK && h.n > 0 {
			err = c.cfg.RecordHold(now, l.handle, h.hash, req.Hold.Number, h.n, h.mark, h.until)
		}
	})
	if l.local.Load() != nil && !res.uncounted {
		h.local = h.n
	}
	switch {
	case err != nil && h.pending:
		l.cancelPending(h.hash, h.n)
		l.refundLocal(h.key, h.n, h.mark)
	case err != nil:
		_ = c.settleOrRetry(ctx, req.Hold, req.Hash, 0) // on failure the hold expires in the backend
	case !res.OK || h.n == 0:
	case h.pending:
		c.track(req.Hold, h)
	case h.local > 0:
		l.consumeLocal(h.key, res.At, h.n)
		c.track(req.Hold, h)
	}
	return res, err
}

// A HeldKey is the limit ID and key hash of a hold. It is zero if the engine does not know the hold.
type HeldKey struct {
	Limit, Hash uint64
	Charged     int64 // events that the hold counted before it was settled
}

// Settle settles a hold in the backend and returns the overall outcome. The caller has
// already tried the engine, which returned engineErr.
func (c *Coordinator) Settle(ctx context.Context, id HoldID, actual int64, key HeldKey, engineErr error) error {
	l := c.cfg.Table.Lookup(key.Limit)
	if l != nil && l.Exempt(key.Hash, c.cfg.Now()) {
		actual = min(actual, key.Charged)
	}
	if h, ok := c.untrack(id); ok {
		h.settleLocal(actual)
		if h.pending {
			h.settlePending(ctx, actual)
			return engineErr
		}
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
	if err := c.settleOrRetry(ctx, id, key.Hash, actual); !errors.Is(err, engine.ErrNoHold) {
		return err
	}
	return nil // another node created the hold without the backend
}

// SettledByPeer ends the tracking of a hold that another node has settled. It does not call the
// backend, so it can run inside WithEngine.
func (c *Coordinator) SettledByPeer(id HoldID, actual int64) {
	h, ok := c.untrack(id)
	if !ok {
		return
	}
	h.settleLocal(actual)
	switch l := h.limit; {
	case !h.pending:
	case actual > h.n:
		l.queueWrite(h.key, h.hash, c.cfg.Now(), actual-h.n, actual-h.n, neverUrgent)
	case l.isCurrent(h.hash, h.mark):
		l.cancelPending(h.hash, h.refundable(h.n, actual)) // what has been written stays consumed
	}
}

func (c *Coordinator) settleInBackend(ctx context.Context, id HoldID, hash uint64, actual int64) error {
	return c.call(ctx, func(ctx context.Context) error { return c.cfg.Backend.Settle(ctx, id, hash, actual) })
}

func (c *Coordinator) settleOrRetry(ctx context.Context, id HoldID, hash uint64, actual int64) error {
	err := c.settleInBackend(ctx, id, hash, actual)
	if err != nil && !errors.Is(err, engine.ErrNoHold) {
		return c.queueRetry(retry{id: id, hash: hash, n: actual})
	}
	return err
}

// refundable returns how many of the charged events come back if actual were used. Events that
// may have refilled or been reset since the hold do not.
func (h *trackedHold) refundable(charged, actual int64) int64 {
	if h.limit.handle.ResetSince(h.hash, h.resets) {
		return 0
	}
	actual = max(actual, h.limit.handle.RegainedFor(h.hash, h.at, h.limit.c.cfg.Now(), 0))
	return max(charged-actual, 0)
}

// settlePending adjusts the hold's pending write to actual events.
func (h *trackedHold) settlePending(ctx context.Context, actual int64) {
	if l := h.limit; actual > h.n {
		l.queueWrite(h.key, h.hash, l.c.cfg.Now(), actual-h.n, actual-h.n, neverUrgent)
	} else {
		l.refundPending(ctx, h.key, h.hash, h.refundable(h.n, actual), h.mark)
	}
}

// settleLocal adjusts the hold's share of the FailLocal count to actual events.
func (h *trackedHold) settleLocal(actual int64) {
	switch l := h.limit; {
	case actual > h.local:
		l.NoteCharge(h.key, l.c.cfg.Now(), actual-h.local)
	case actual < h.local:
		l.refundLocal(h.key, h.refundable(h.local, actual), h.mark)
	}
}

// track remembers h until it is settled, if there is capacity.
func (c *Coordinator) track(id HoldID, h trackedHold) {
	c.expireHolds(c.cfg.Now())
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.holds) < maxTrackedHolds {
		c.holds[id] = h
	}
}

// expireHolds refunds expired holds to their FailLocal counts. It scans every tracked hold,
// so it runs at most once per second.
func (c *Coordinator) expireHolds(now int64) {
	last := c.lastExpiry.Load()
	if now-last < int64(time.Second) || !c.lastExpiry.CompareAndSwap(last, now) {
		return
	}
	var expired []trackedHold
	c.mu.Lock()
	full := len(c.holds) >= maxTrackedHolds
	for id, h := range c.holds {
		if h.until > now {
			continue
		}
		if h.refundable(h.local, 0) > 0 {
			expired = append(expired, h)
			h.local -= h.refundable(h.local, 0)
			c.holds[id] = h // it can still be settled
		}
		if full {
			delete(c.holds, id)
		}
	}
	c.mu.Unlock()
	for i := range expired {
		expired[i].settleLocal(0)
	}
}

// untrack removes and returns a tracked hold.
func (c *Coordinator) untrack(id HoldID) (h trackedHold, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h, ok = c.holds[id]
	delete(c.holds, id)
	return h, ok
}
