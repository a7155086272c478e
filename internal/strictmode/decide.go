package strictmode

import (
	"context"
	"sync"
	"time"

	"github.com/stint-go/stint/internal/saturate"
	"github.com/stint-go/stint/internal/table"
)

// A Source identifies what made a decision.
type Source uint8

// The values equal those of stint.Source.
const (
	SourceLocal Source = iota
	SourceShared
	SourceStrict
	SourceFallback
)

// A Result is the decision on a Request. It is also the receipt that Undo needs.
type Result struct {
	Response
	Source Source
	At     int64 // node time of the decision; saves the caller a clock read

	row       table.Row  // where the table counted the events
	def       *table.Def // under which the backend counted them
	pending   bool       // decided without the backend
	uncounted bool       // decided by an unlimited or blocked override
}

// setFromTable fills res from the table's decision on n events.
func (res *Result) setFromTable(def *table.Def, n int64, r table.Result) {
	res.OK, res.Remaining = r.OK, r.Remaining
	res.RetryAfter, res.ResetAfter = time.Duration(r.RetryAfter), time.Duration(r.ResetAfter)
	res.Delay, res.Source = 0, SourceLocal
	if def.Shared {
		res.Source = SourceShared
	}
	if def.Queue && r.OK {
		res.Delay = time.Duration(max(r.ResetAfter-def.Bucket.Interval(n), 0))
	}
}

// Decide decides req and fills res, which must be zero. The only possible error is the
// context's. For OpHold, use Hold.
func (l *Limit) Decide(ctx context.Context, req *Request, res *Result) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	c := l.c
	if req.Op == OpPeek && l.handle.Def().Slots {
		*res, _ = l.decideSlots(context.WithoutCancel(ctx), *req) // cannot fail
		return nil
	}
	res.At = c.cfg.Now()
	policy := l.policyFor(req.Hash, res.At)
	p := &policy
	if p.constant {
		res.uncounted = true
		res.setFromTable(p.def, 0, l.decideInTable(l.handle, req.Hash, req, res.At))
		return nil
	}
	near := c.nearEnabled(p) && l.decideNear(p, req, res)
	if !near && c.available() {
		if err := l.decideInBackend(ctx, p, req, res); asFailure(err) == nil {
			return err
		}
		res.At = c.cfg.Now()
	}
	res.pending = true
	if req.Op == OpReserve {
		res.row = l.handle.MarkFor(req.Hash, res.At)
	}
	if !near && req.Op != OpHold { // Hold runs the fallback under the engine lock
		l.fallback(p, req, res.At, res)
	}
	return nil
}

// singleCall holds the buffers for a backend call with one request.
type singleCall struct {
	requests  [1]BackendRequest
	responses [1]Response
}

var singleCalls = sync.Pool{New: func() any { return new(singleCall) }}

// decideInBackend sends req to the backend, unless this node knows that the key is banned.
func (l *Limit) decideInBackend(ctx context.Context, p *Policy, req *Request, res *Result) error {
	used, banned := l.usage(req.Hash, res.At)
	if banned {
		res.setFromTable(p.def, req.N, l.c.cfg.Table.Peek(l.handle, req.Hash, res.At, req.N))
		if p.def.Slots {
			res.ResetAfter = 0 // slots do not refill
		}
		if !res.OK {
			l.deniedByPeek.AddRequest(req.consumes())
		}
		return nil
	}
	call := singleCalls.Get().(*singleCall)
	defer func() {
		*call = singleCall{}
		singleCalls.Put(call)
	}()
	call.requests[0] = l.backendRequest(p, req, used)
	if req.Op == OpReserve && l.Paused() { // a paused limit does not lend in any mode
		call.requests[0].Op = OpTake
	}
	if err := l.c.send(ctx, call.requests[:], call.responses[:]); err != nil {
		return err
	}
	res.Response, res.Source = call.responses[0], SourceStrict
	l.byBackend.add(res.OK, req.consumes())
	if res.OK && req.consumes() > 0 && req.Op != OpHold {
		res.row, res.def = l.mirror(req), p.def
	}
	return nil
}

// backendRequest attaches the key's oldest pending write to req. used is the key's usage
// in the table. The caller must pass the result to send if it has a Sequence.
func (l *Limit) backendRequest(p *Policy, req *Request, used int64) BackendRequest {
	now := l.c.cfg.Now()
	l.conversions.schedule(req.Key, req.Hash, p.until)
	w := l.beginWrite(req.Hash, now, p.Burst)
	seen := max(l.usageToRestore(p, req.Hash, used, now)-w.remaining, 0)
	if w.charge { // the cap of one burst applies only to the other usage
		if seen = l.usageToRestore(p, req.Hash, used-saturate.Add(w.n, w.remaining), now); seen > 0 {
			seen += w.n
		}
	}
	return BackendRequest{
		Request: *req, Spec: l.specFor(p, req.Hash), limit: l,
		Pending: w.n, PendingAge: time.Duration(w.age), Sequence: w.sequence,
		Seen: seen, Charge: w.charge,
	}
}

// send calls Backend.Decide and records the outcome of the attached pending writes.
func (c *Coordinator) send(ctx context.Context, requests []BackendRequest, into []Response) error {
	start := c.cfg.Now()
	err := c.call(ctx, func(ctx context.Context) error { return c.cfg.Backend.Decide(ctx, requests, into) })
	if err == nil {
		c.latency.Add(time.Duration(c.cfg.Now() - start))
	}
	more := false
	for i := range requests {
		if r := &requests[i]; err == nil {
			more = r.limit.ackWrite(r.Hash, r.Sequence) || more
		} else {
			r.limit.failWrite(r.Hash, r.Sequence, asFailure(err) == nil || outcomeUnknown(err))
		}
	}
	if more {
		c.wake()
	}
	return err
}

// mirror counts in memory what the backend has allowed, and returns the table's mark.
func (l *Limit) mirror(req *Request) table.Row {
	now := l.c.cfg.Now()
	mark := l.handle.MarkFor(req.Hash, now)
	if req.Op == OpReserve && l.exceedsDeltaDebt(req, now) {
		l.record(req.Hash, now, req.N)
	} else {
		l.c.cfg.Table.Spend(l.handle, req.Hash, now, req.N, true)
	}
	l.consumeLocal(req.Key, now, req.N)
	return mark
}

// exceedsDeltaDebt reports whether req leaves over a burst of debt, which a delta may not carry.
func (l *Limit) exceedsDeltaDebt(req *Request, now int64) bool {
	used, _ := l.usage(req.Hash, now)
	burst, _ := extent(l.handle.UsageDef(req.Hash, now))
	return used-burst > burst-req.N
}

// restoreAfterChange recreates a record that expired under the limit's previous definition. It
// precedes the backend calls that cannot carry Seen, and leaves it to them to report a failure.
func (l *Limit) restoreAfterChange(ctx context.Context, key string) {
	hash, now := l.handle.Hash(key), l.c.cfg.Now()
	if _, changed := l.changedAt(hash, now); !changed {
		return
	}
	p := l.policyFor(hash, now)
	if used, _ := l.usage(hash, now); l.usageToRestore(&p, hash, used, now) > 0 {
		req := l.backendRequest(&p, &Request{Key: key, Hash: hash, Op: OpPeek}, used)
		_ = l.c.send(ctx, []BackendRequest{req}, make([]Response, 1))
	}
}

// usageToRestore returns the usage from which the backend should restart a key if it has no
// record: it may have lost its data in the last failure, or let the record expire under the
// limit's previous definition. The result is 0 once events from before then no longer
// count, and just before a window ends, since the backend's clock may be in the next one.
func (l *Limit) usageToRestore(p *Policy, hash uint64, used, now int64) int64 {
	t, lostAt := l.c.cfg.Table, l.c.lastFailure.Load()
	if at, ok := l.changedAt(hash, now); ok {
		lostAt = max(lostAt, at)
	}
	if used <= 0 || lostAt == neverFailed {
		return 0
	}
	relevant := false
	def := l.handle.UsageDef(hash, now)
	switch def.Kind {
	case table.Bucket:
		relevant = now-lostAt < def.Bucket.DebtStale()
	case table.Log:
		relevant = now-lostAt < def.Log.Per()
	case table.Window:
		w := l.handle.MarkFor(hash, now)
		since := w.Start
		if _, sliding := def.Window.Period(); sliding {
			since -= w.Per
		}
		relevant = t.Wall(lostAt) >= since && w.Start+w.Per-t.Wall(now) > min(w.Per/64, int64(time.Second))
	}
	if !relevant {
		return 0
	}
	if l.c.lastFailure.Load() != lostAt {
		return used // the excess is not from an outage
	}
	return min(used, p.Burst)
}

// changedAt returns when a key's definition last changed. The engine remembers the end of an
// override for longer than the table does.
func (l *Limit) changedAt(hash uint64, now int64) (at int64, ok bool) {
	at, ok = l.handle.ChangedFor(hash, now)
	if e := l.c.cfg.Engine; e != nil {
		if o := e.Override(l.handle, hash); o != nil && o.Rate == nil {
			if end := saturate.Sub(o.Until, l.c.cfg.Table.Wall(0)); !ok || end > at {
				return end, true
			}
		}
	}
	return at, ok
}
