package store

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/stint-go/stint/internal/engine/storeapi"
)

// floorMargin covers the time by which nodes date an event later than the backend, and their clocks.
const floorMargin = int64(time.Second)

// Known returns what the node knows about r. The backend may write a lease's stamp to r through it.
func (r *BackendRequest) Known() storeapi.Knowledge {
	k := r.knowledge
	if r.cached.lease.left > 0 {
		k.Lease, k.Granted = true, &r.cached.lease.stamp
	}
	return k
}

// knowledge returns the knowledge about a request with the write w. used is the key's usage in the table.
func (l *Limit) knowledge(p *Policy, hash uint64, now, used int64, w *attachment) (k storeapi.Knowledge) {
	if w.sequence != 0 {
		k.Used = max(l.settledUsage(hash, used)-w.remaining+w.awaited, 0)
		k.Unsure, k.Canceled = w.unsure, w.canceled
		k.PendingSince = time.Duration(max(now-w.since, 1))
	}
	if l.c.cfg.Leases || p.def.Slots || used <= 0 && w.sequence == 0 {
		return k
	}
	t := l.c.x.Table
	k.Gossiped, k.Floor = true, min(t.UsageAt(l.handle, hash, now, floorMargin), p.Burst)
	k.Lag = time.Duration(max(now-l.c.peers.informedAt.Load(), 0))
	k.At = t.Wall(now)
	return k
}

// settledUsage returns used without the key's open holds. The backend adds a write that is in doubt up to that
// count. If a peer has just settled a hold of 6 at 4, this node still counts 6, and would add 2 events too many
// for good. Too few are restored by a later floor.
//
// That needs the engine's lock, so a node whose backend has never failed leaves it out.
func (l *Limit) settledUsage(hash uint64, used int64) int64 {
	if !l.restoresHolds() || l.c.loss.suspectedAt.Load() == never {
		return used
	}
	x := l.c.x
	now := x.LockEngine()
	defer x.UnlockEngine()
	used = min(used, x.Table.KeptUsage(l.handle, hash, now)) // a hold may have been settled since the caller read it
	return used - x.Engine.Held(l.handle, hash)
}

// uninformed is peerProgress.informedAt while the node is joining.
const uninformed = math.MinInt64 / 2

// peerProgress is a copy of the engine's InformedAt, which a request can read without locking the engine.
type peerProgress struct {
	informedAt  atomic.Int64 // up to which the table has all peers' updates
	nextRefresh int64        // used only by Run
}

// refreshPeerProgress renews the copy once per FlushInterval. Only a node that gossips needs it.
func (c *Coordinator) refreshPeerProgress(now int64) {
	if c.cfg.Leases || now < c.peers.nextRefresh {
		return
	}
	c.peers.nextRefresh = now + int64(c.cfg.FlushInterval)
	c.peers.informedAt.Store(c.informed())
}

func (c *Coordinator) informed() int64 {
	now := c.x.LockEngine()
	defer c.x.UnlockEngine()
	if c.x.Engine.Joining() {
		return uninformed
	}
	return c.x.Engine.InformedAt(now)
}
