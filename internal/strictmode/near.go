package strictmode

import "github.com/stint-go/stint/internal/saturate"

// nearEnabled reports whether requests below p's threshold may skip the backend. The last
// quarter of maxPendingBytes is reserved for fallback decisions, which have no alternative.
func (c *Coordinator) nearEnabled(p *Policy) bool {
	return p.Near > 0 && c.pendingBytes.Load() < maxPendingBytes/4*3
}

// nearThreshold returns the highest usage that a key may reach without the backend.
func (p *Policy) nearThreshold() int64 {
	if threshold := p.Near * float64(p.Burst); threshold < float64(p.Burst) {
		return int64(threshold)
	}
	return p.Burst - 1
}

// decideNear decides req in memory if the key stays within the threshold, and reports
// whether it did. Holds always go to the backend, so that any node can settle them there.
func (l *Limit) decideNear(p *Policy, req *Request, res *Result) bool {
	t, now := l.c.cfg.Table, res.At
	if req.Op == OpPeek {
		if used, _ := l.usage(req.Hash, now); saturate.Add(used, req.N) > p.nearThreshold() {
			return false
		}
		res.setFromTable(p.def, 0, t.Peek(l.handle, req.Hash, now, req.N))
		return true
	}
	if req.Op == OpHold || req.N == 0 {
		return false
	}
	r, used, decided := t.TakeBelow(l.handle, req.Hash, now, req.N, p.nearThreshold())
	if !decided {
		return false
	}
	res.setFromTable(p.def, req.N, r)
	if r.OK {
		l.recordNear(p, req, now, used+req.N)
	}
	return true
}

// recordNear queues the write for an allowed request that brought its key's usage to used.
// As in gossip, the write becomes urgent sooner when less headroom is left.
func (l *Limit) recordNear(p *Policy, req *Request, now, used int64) {
	l.consumeLocal(req.Key, now, req.N)
	urgentAt := max((p.nearThreshold()-used)/(2*int64(l.c.cfg.Table.Nodes())), 1)
	if l.addPending(req.Key, req.Hash, now, req.N, urgentAt) {
		l.c.wake()
	}
}
