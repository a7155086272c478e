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
		k.Used, k.Unsure, k.Canceled = max(used-w.remaining+w.awaited, 0), w.unsure, w.canceled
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
