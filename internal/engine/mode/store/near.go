package store

import (
	"time"

	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/saturate"
)

// This file lets a node that gossips decide from its table while a key's usage is below the fraction Policy.Near.

// With gossip, near exceeds a limit L by the usage that the store has not yet received. Let u be the events that one
// node has allowed in memory and not yet written. The store stops allowing takes at L, so at its last allowed take the
// cluster has allowed at most L plus the sum of all nodes' u. After that, a node still allows takes in memory only if
// it has missed at least (1 - near) × L events.
//
// A node writes once per sync interval. It writes every 2 ms once u reaches max(1, slack ÷ 2N), where N is the number of
// nodes and slack is what remains below near × L. So u stays under that threshold plus the usage during one write, and
// never exceeds near × L.

// nearEnabled reports whether the table may decide requests below p's threshold. The last
// quarter of Config.PendingBytes is reserved for fallback decisions, which have no alternative.
func (c *Coordinator) nearEnabled(p *Policy) bool {
	return p.Near > 0 && !c.cfg.Leases && c.writes.bytes.Load() < c.cfg.PendingBytes/4*3
}

// nearThreshold returns the highest usage that a key may reach without the backend.
func (p *Policy) nearThreshold() int64 {
	if threshold := p.Near * float64(p.Burst); threshold < float64(p.Burst) {
		return int64(threshold)
	}
	return p.Burst - 1 // the last event always needs the backend
}

// decideNear decides req in memory if the key stays within the threshold, and reports
// whether it did. Holds always go to the backend, so that any node can settle them there.
func (l *Limit) decideNear(now int64, p *Policy, req *op.Request, res *op.Result) bool {
	x := l.c.executor
	switch {
	case req.Kind == op.Hold, req.Kind == op.Wait && x.Table.Banned(l.handle, req.Hash, now):
		return false
	case req.Consumes() == 0:
		if used, _ := l.usage(req.Hash, now); saturate.Add(used, req.N) > p.nearThreshold() {
			return false
		}
		x.Complete(now, req, x.Table.Peek(l.handle, req.Hash, now, req.N), res)
		return true
	}
	r, used, decided := x.Table.TakeBelow(l.handle, req.Hash, now, req.N, p.nearThreshold())
	if !decided {
		return false
	}
	x.Complete(now, req, r, res)
	if r.OK {
		l.recordPending(req, res, l.urgentAt(p, used+req.N), unansweredTake{})
	}
	return true
}

// urgentAt returns the size at which the pending write of a key with the given usage becomes urgent.
// As in gossip, that is sooner when less headroom is left.
func (l *Limit) urgentAt(p *Policy, used int64) int64 {
	return max((p.nearThreshold()-used)/(2*int64(l.c.executor.Table.Nodes())), 1)
}

// recheckFor bounds how long rechecks repeat, so that an idle node does not poll a key that others keep busy.
const recheckFor = int64(10 * time.Second)

// recheck makes the flusher send a key's usage again if the backend may lack some of it. The key may have no
// further request that would. The flusher waits until the node has its peers' updates up to now.
func (l *Limit) recheck(r *BackendRequest, res *op.Result) {
	if !res.Provisional || !l.c.gossips() {
		return
	}
	now := l.c.executor.Now()
	isRecheck := r.Kind == op.Peek && r.N == 0 && r.Sequence == 0
	if !isRecheck {
		l.recheckUntil.Store(now + recheckFor)
	}
	if now < l.recheckUntil.Load() {
		l.conversions.schedule(r.Key, r.Hash, now)
	}
}

// HasRoom reports whether a take of n events is below the key's threshold or, without gossip, covered by
// a lease.
func (l *Limit) HasRoom(hash uint64, n int64) bool {
	now := l.c.executor.Now()
	p := l.policyFor(hash, now)
	if l.c.nearEnabled(&p) {
		used, _ := l.usage(hash, now)
		return saturate.Add(used, n) <= p.nearThreshold()
	}
	s := l.cache.shard(hash)
	s.mu.Lock()
	defer s.mu.Unlock()
	k := l.cachedLocked(s, &p, hash)
	if k == nil {
		return false
	}
	k.expireLeases(s, now)
	return k.leases.left() >= n
}
