package ownermode

import (
	"sync/atomic"
	"time"

	"github.com/stint-go/stint/internal/ownership"
	"github.com/stint-go/stint/internal/strictmode"
	"github.com/stint-go/stint/internal/table"
)

// minMargin covers the rounding of replicated times.
const minMargin = int64(250 * time.Microsecond)

// replicaTrust tracks the cases in which a replica denies what would be allowed. Its arrays are
// indexed by hash; a collision affects only whether a request is sent.
type replicaTrust struct {
	staleUntil [1024]atomic.Int64 // by key: this node's refund may not be in its replica yet
	failing    [256]atomic.Uint64 // peers whose last request failed
	roundTrip  atomic.Int64       // near the recent minimum, so that queueing does not raise it
}

func (t *replicaTrust) staleSlot(hash uint64) *atomic.Int64 {
	return &t.staleUntil[hash%uint64(len(t.staleUntil))]
}

func (t *replicaTrust) failingSlot(peer uint64) *atomic.Uint64 {
	return &t.failing[peer%uint64(len(t.failing))]
}

func (t *replicaTrust) responded(peer uint64, roundTrip int64) {
	if old := t.roundTrip.Load(); old > 0 {
		roundTrip = min(roundTrip, old+old/64+1)
	}
	t.roundTrip.Store(roundTrip)
	if slot := t.failingSlot(peer); slot.Load() == peer {
		slot.Store(0)
	}
}

// expectRefund sends a key's takes to its owner until a refund made there has been replicated.
func (c *Coordinator) expectRefund(hash uint64) {
	c.trust.staleSlot(hash).Store(c.cfg.Now() + 2*int64(c.cfg.SyncInterval) + c.trust.roundTrip.Load())
}

// denialStands reports whether the replica's denial is final. Replication dates events late, so
// a denial that is about to end is left to the owner.
func (l *Limit) denialStands(route ownership.Route, peer, hash uint64, now, retryAfter int64) bool {
	t := &l.c.trust
	margin := minMargin + 2*t.roundTrip.Load()
	if l.handle.Def().Kind == table.Log { // a delta's events all have the time of the last
		margin += int64(l.c.cfg.SyncInterval)
	}
	if retryAfter <= margin || now < t.staleSlot(hash).Load() {
		return false
	}
	if l.onFailure == strictmode.FailOpen || l.onFailure == strictmode.FailLocal { // these allow more than the replica
		return route == ownership.Remote && t.failingSlot(peer).Load() != peer
	}
	return true
}

// TryTake decides a take if that needs no request: at the owner, or by the replica's denial.
// Otherwise the caller must use [Limit.Do]. It does not allocate.
func (l *Limit) TryTake(key string, hash uint64, now, n int64) (r table.Result, decided bool) {
	c := l.c
	keyHash := c.hasher.Hash(key)
	pass, route, peer := c.gate.Enter(keyHash)
	if pass != nil {
		r = c.cfg.Table.Take(l.handle, hash, now, n)
		pass.Leave()
		if l.onFailure == strictmode.FailLocal && r.OK && n > 0 {
			l.fallback.NoteTake(key, now, n)
		}
		return r, true
	}
	if n == 0 {
		return r, false
	}
	if r = c.cfg.Table.PeekCached(l.handle, hash, now, n); r.OK {
		return r, false
	}
	if decided = l.denialStands(route, peer, hash, now, r.RetryAfter); decided {
		l.handle.CountReplicaDenial(n)
	}
	return r, decided
}

// Denies reports whether peek, a result from this node's table, is a final denial. If so, it
// counts n events as denied.
func (l *Limit) Denies(key string, hash uint64, now, n int64, peek table.Result) bool {
	if peek.OK {
		return false
	}
	switch route, peer := l.c.gate.View().Route(l.c.hasher.Hash(key)); {
	case route == ownership.Local:
		l.handle.CountDenial(n)
	case l.denialStands(route, peer, hash, now, peek.RetryAfter):
		l.handle.CountReplicaDenial(n)
	default:
		return false
	}
	return true
}
