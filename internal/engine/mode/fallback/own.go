package fallback

import (
	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/table"
	"github.com/stint-go/stint/internal/saturate"
)

// The count of the policy Local follows all of this node's operations, so that a failure starts from
// current usage.

// Observe applies a completed operation to the count of [Local], if the limit has one.
func (l *Limit) Observe(req *op.Request, res *op.Result) {
	if l.own.Load() == nil || l.handle.Def().Slots {
		return
	}
	now, elsewhere := res.At, res.Source != op.SourceFallback
	switch req.Kind {
	case op.Charge:
		if elsewhere {
			l.chargeOwn(req.Key, now, req.N)
		}
	case op.Return:
		l.refundOwn(req.Key, now, res.Refunded, l.handle.MarkFor(req.Hash, now))
	case op.Undo:
		l.refundOwn(req.Key, now, res.Refunded, l.x.MarkOf(req.Receipt))
	case op.Reset:
		own, hash := l.ownCount(req.Key, now)
		l.x.Table.Reset(own, hash, now)
	}
	if !res.OK || req.Consumes() == 0 || l.handle.Exempt(req.Hash, now) {
		return
	}
	if elsewhere {
		own, hash := l.ownCount(req.Key, now)
		l.x.Table.Spend(own, hash, now, req.N, false)
	}
	if req.Kind == op.Hold {
		l.holds.add(res.Receipt.HoldID(), ownHold{l, NewHold(req, now)})
	}
}

// OverrideChanged converts a key's own count as of now.
func (l *Limit) OverrideChanged(key string) { l.ownCount(key, l.x.Now()) }

func (l *Limit) chargeOwn(key string, now, n int64) {
	own, hash := l.ownCount(key, now)
	if own != nil && n > 0 && !l.handle.Exempt(l.handle.Hash(key), now) {
		l.x.Table.Record(own, hash, now, n)
	}
}

func (l *Limit) refundOwn(key string, now, n int64, mark table.Row) {
	if own, hash := l.ownCount(key, now); own != nil {
		l.x.Table.Refund(own, hash, now, n, mark)
	}
}

// ownCount returns the count of Local, or nil, and the key's hash in it. An override arrives with
// only its hash in the cluster's count, so it is copied here on use. The copy outlives the usage and
// then expires, since nothing else would remove that of an idle key.
func (l *Limit) ownCount(key string, now int64) (own *table.Limit, hash uint64) {
	own = l.own.Load()
	if own == nil {
		return nil, 0
	}
	t, hash := l.x.Table, own.Hash(key)
	if !l.handle.HasOverrides() && !own.HasOverrides() {
		return own, hash
	}
	shared := l.handle.Hash(key)
	def, until := t.Override(l.handle, shared, now)
	next, nextUntil := l.handle.Successor(shared)
	if def == nil {
		own.SetSuccessor(hash, now, next, 0)
		t.RemoveOverride(own, hash, now)
	} else if _, memory := def.Extent(); memory > 0 {
		keep := saturate.Add(t.Peek(own, hash, now, 0).ResetAfter, saturate.Add(memory, memory))
		_, nextMemory := next.Extent()
		own.SetSuccessor(hash, now, next, min(nextUntil, saturate.Add(saturate.Add(now, keep), saturate.Add(nextMemory, nextMemory))))
		t.SetOverride(own, hash, now, *def, min(until, saturate.Add(now, keep)))
	}
	return own, hash
}
