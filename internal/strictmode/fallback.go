package strictmode

import "github.com/stint-go/stint/internal/table"

// A fallback decision has three steps: planFallback applies the failure policy, the table
// decides if the policy leaves that to a count, and commitFallback records the outcome.
// Single requests and TakeAll differ only in the table operation.

// fallback decides one request without the backend. It allocates only to start a pending
// write.
func (l *Limit) fallback(p *Policy, req *Request, now int64, res *Result) {
	if count, hash := l.planFallback(p, req, req.N, now, res); count != nil {
		r := l.decideInTable(count, hash, req, now)
		res.setFromTable(p.def, req.consumes(), r)
	}
	l.commitFallback(p, req, now, res.OK, res)
}

func (l *Limit) decideInTable(count *table.Limit, hash uint64, req *Request, now int64) table.Result {
	switch t := l.c.cfg.Table; req.Op {
	case OpPeek:
		return t.Peek(count, hash, now, req.N)
	case OpHold:
		return t.Hold(count, hash, now, req.N)
	default:
		return t.Take(count, hash, now, req.N)
	}
}

// planFallback returns the count that decides req, and the key's hash in it. If the policy
// decides by itself, planFallback sets res and returns nil. total is req.N plus any earlier
// takes of the same key in a TakeAll. Nothing is consumed.
func (l *Limit) planFallback(p *Policy, req *Request, total, now int64, res *Result) (count *table.Limit, hash uint64) {
	switch p.OnFailure {
	case FailPeers:
		return l.handle, req.Hash
	case FailClosed:
		wait := l.c.retryAfter(now)
		res.Response = Response{RetryAfter: wait, ResetAfter: wait}
		if total > p.Burst {
			res.RetryAfter = forever
		}
		return nil, 0
	}
	t := l.c.cfg.Table
	switch _, banned := l.usage(req.Hash, now); {
	case banned, p.OnFailure == FailOpen && total > p.Burst:
		res.setFromTable(p.def, 0, t.Peek(l.handle, req.Hash, now, total))
	case p.OnFailure == FailLocal:
		l.c.expireHolds(now)
		return l.localCount(req.Key, now)
	default: // FailOpen; commitFallback fills in the rest
		res.OK = true
	}
	return nil, 0
}

// commitFallback completes res and records it. allowed is the outcome of the whole
// operation, so in a TakeAll it can be false although res.OK is true.
func (l *Limit) commitFallback(p *Policy, req *Request, now int64, allowed bool, res *Result) {
	t, n := l.c.cfg.Table, req.consumes()
	switch {
	case !res.OK:
		l.byFallback[p.OnFailure].denied.AddRequest(n)
	case allowed && n > 0:
		if p.OnFailure != FailPeers { // FailPeers has already taken from this count
			r := t.Spend(l.handle, req.Hash, now, n, req.Op != OpHold)
			if p.OnFailure == FailOpen {
				res.setFromTable(p.def, n, r)
			}
		}
		l.byFallback[p.OnFailure].allowed.Add(n)
		l.addPending(req.Key, req.Hash, now, n, neverUrgent)
	case p.OnFailure == FailOpen:
		r := t.Peek(l.handle, req.Hash, now, 0)
		r.OK, r.RetryAfter = true, 0
		res.setFromTable(p.def, 0, r)
	}
	res.Source = SourceFallback
}
