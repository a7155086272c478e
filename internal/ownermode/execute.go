package ownermode

import (
	"slices"

	"github.com/stint-go/stint/internal/ownership"
	"github.com/stint-go/stint/internal/table"
)

// StackCalls is the size of a batch that is handled without allocating.
const StackCalls = 4

// Handle executes a peer's request and appends the response. It returns an error if the request
// is malformed.
func (c *Coordinator) Handle(from uint64, request, response []byte) ([]byte, error) {
	var buf [StackCalls]Call
	calls, err := decodeRequest(request, buf[:0])
	if err != nil {
		return response, err
	}
	s := statusOK
	if c.expired(from, calls[0].deadline) {
		s = statusRefused
	}
	for i := 0; i < len(calls) && s == statusOK && calls[i].Op != opSettle; i++ {
		calls[i].handle, s = c.resolve(calls[i].limitID, calls[i].text)
	}
	if s == statusOK {
		s = c.execute(from, calls)
	}
	return appendResponse(response, s, calls), nil
}

// resolve finds a limit. A request can overtake the definition in its sender's log.
func (c *Coordinator) resolve(id uint64, text string) (*table.Limit, status) {
	l := c.cfg.Table.Lookup(id)
	if l == nil || l.Def().Kind == table.Unknown {
		if text == "" {
			return nil, statusUnknownLimit
		}
		if def := c.cfg.Parse(text); def.Shared && id != 0 {
			l, _ = c.cfg.Table.Learn(id, def) // nil if there are too many limits
		}
	}
	if l == nil || !l.Def().Shared {
		return nil, statusRefused
	}
	return l, statusOK
}

// execute performs calls for the node from, which may be this one, if this node owns all of
// their keys. No handover can come between that check and the operation.
func (c *Coordinator) execute(from uint64, calls []Call) (s status) {
	if op := calls[0].Op; (op == OpHold || op == OpPeek) && calls[0].handle.Def().Slots {
		calls[0].Result, s = c.executeSlots(calls[0])
		return s
	}
	switch calls[0].Op {
	case OpHold, OpCharge, OpReset, OpBan, opOverride, opSettle:
		k, locked := calls[0], statusNotMine // a copy, so that calls can stay on the stack
		c.cfg.WithEngine(func(now int64) {
			if c.owns(c.gate.View(), &k) {
				locked = c.apply(from, &k, now)
			}
		})
		calls[0] = k
		return locked
	}
	pass, view := c.gate.Pin()
	defer pass.Leave()
	for i := range calls {
		if !c.owns(view, &calls[i]) {
			return statusNotMine
		}
	}
	if len(calls) == 1 {
		return c.apply(from, &calls[0], c.cfg.Now())
	}
	c.takeBatch(calls, c.cfg.Now())
	return statusOK
}

// executeSlots is execute for a hold or a peek of a concurrency limit.
func (c *Coordinator) executeSlots(k Call) (Result, status) {
	e, s := c.cfg.Engine, statusOK
	c.cfg.WithEngine(func(now int64) {
		switch {
		case !c.owns(c.gate.View(), &k):
			s = statusNotMine
		case k.Op == OpPeek:
			c.setResult(&k, now, e.PeekSlots(now, k.handle, k.Hash, k.N))
		default:
			r, id, err := e.HoldSlots(now, k.handle, k.Hash, k.N, now+k.Duration)
			c.setResult(&k, now, r)
			if k.receipt.hold = id; err != nil {
				s = statusTooManyHolds
			}
		}
	})
	return k.Result, s
}

func (c *Coordinator) owns(v *ownership.View, k *Call) bool {
	if k.Op == opSettle { // any node can settle, unless it is leaving
		return slices.Contains(v.Owners(), c.cfg.Self)
	}
	route, _ := v.Route(k.keyHash)
	return route == ownership.Local
}

// apply performs one operation on this node's state. Those that use the engine are also listed
// in execute.
func (c *Coordinator) apply(from uint64, k *Call, now int64) status {
	t, e, l := c.cfg.Table, c.cfg.Engine, k.handle
	switch k.Op {
	case OpTake:
		c.setResult(k, now, t.Take(l, k.Hash, now, k.N))
	case OpPeek:
		c.setResult(k, now, t.Peek(l, k.Hash, now, k.N))
	case OpReserve:
		c.reserve(k, now)
	case OpWait:
		c.takeInTurn(from, k, now)
	case OpHold:
		if c.setResult(k, now, t.Hold(l, k.Hash, now, k.N)); k.OK && k.N > 0 {
			var err error
			if _, k.receipt.hold, err = e.Hold(now, l, k.Hash, k.N, k.receipt.mark, now+k.Duration); err != nil {
				return statusTooManyHolds
			}
		}
	case opSettle:
		id := k.HoldID()
		if l = t.Lookup(e.HeldBy(id.Maker, id.Number)); l == nil || !l.Def().Shared || l.Def().Strict {
			return statusRefused
		}
		k.Hash = e.HeldKey(id.Maker, id.Number)
		if e.Settle(now, id.Maker, id.Number, k.N) != nil {
			return statusNoHold
		}
		c.Settled(id, k.N)
	case OpCharge:
		if k.N > 0 && !t.Record(l, k.Hash, now, k.N) {
			e.ChargeDebt(now, l, k.Hash, k.N)
		}
		c.setResult(k, now, t.Peek(l, k.Hash, now, 1))
	case OpReturn:
		k.Refunded = t.Refund(l, k.Hash, now, k.N, l.MarkFor(k.Hash, now))
	case opUndo:
		mark := k.receipt.mark
		if mark.Per == 0 && k.receipt.node != c.cfg.Self { // the time is on another node's clock
			mark.Start = now - k.Duration
		}
		k.Refunded = t.Refund(l, k.Hash, now, k.N, mark)
	case OpReset:
		k.Refunded = c.cfg.Reset(now, l, k.Hash)
	case opOverride:
		e.AdoptOverride(now, from, k.override.Override, k.override.rate)
	case OpBan:
		if e.AdoptBan(now, l, k.Hash, k.Label, now+k.Duration, from, uint64(k.N)) != nil {
			return statusRefused
		}
	}
	return statusOK
}

// setResult completes k from the table's decision.
func (c *Coordinator) setResult(k *Call, now int64, r table.Result) {
	k.Result = Result{Result: r}
	if !r.OK {
		k.Banned = c.cfg.Table.Banned(k.handle, k.Hash, now)
		return
	}
	k.receipt = receipt{node: c.cfg.Self, mark: k.handle.MarkFor(k.Hash, now)}
	if def := k.handle.DefFor(k.Hash, now); def.Queue {
		k.Delay = max(r.ResetAfter-def.Bucket.Interval(k.consumes()), 0)
	}
}

// reserve borrows from a bucket. It is a plain take if the limit cannot lend the events.
func (c *Coordinator) reserve(k *Call, now int64) {
	t := c.cfg.Table
	wait, ok := t.Borrow(k.handle, k.Hash, now, k.N)
	if !ok {
		c.setResult(k, now, t.Take(k.handle, k.Hash, now, k.N))
		return
	}
	r := t.Peek(k.handle, k.Hash, now, 0)
	r.OK, r.RetryAfter = true, 0
	c.setResult(k, now, r)
	k.Delay = max(k.Delay, wait)
}

// takeBatch atomically performs all of the takes or none.
func (c *Coordinator) takeBatch(calls []Call, now int64) {
	asks, results := make([]table.Ask, 0, StackCalls), make([]table.Result, 0, StackCalls)
	for i := range calls {
		asks = append(asks, table.Ask{Limit: calls[i].handle, Hash: calls[i].Hash, N: calls[i].N})
		results = append(results, table.Result{})
	}
	c.cfg.Table.TakeAll(asks, now, results)
	for i := range calls {
		c.setResult(&calls[i], now, results[i])
	}
}
