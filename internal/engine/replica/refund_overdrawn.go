package replica

import (
	"github.com/stint-go/stint/internal/engine/table"
	"github.com/stint-go/stint/internal/saturate"
)

// A copy of a key is overdrawn if it has discarded part of a remote refund. The usage that the refund
// covers may still arrive, and would then count. So if repair compares two nodes' copies that include the same log
// records, one that is not overdrawn wins, whatever else speaks for the other. See verdict.

// setOverdrawn marks or clears this node's copy of a key.
func (e *Engine) setOverdrawn(now int64, id keyID, overdrawn bool) {
	key := countID{keyID: id}
	if k := e.refunds.get(key); overdrawn || k.overdrawn {
		k.overdrawn, k.overdrawnAt = overdrawn, now
		e.refunds.set(key, k)
	}
}

// isOverdrawn reports whether this node's copy of a key is marked, and the refunded usage could still count.
func (e *Engine) isOverdrawn(now int64, l *table.Limit, hash uint64) bool {
	k := e.refunds.get(countID{keyID: keyID{l.ID(), hash}})
	return k.overdrawn && saturate.Sub(now, k.overdrawnAt) < usageLifetime(l.UsageDef(hash, now))
}
