package store

import (
	"context"
	"slices"
	"sync"

	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/internal/engine/storeapi"
	"github.com/stint-go/stint/internal/engine/table"
)

// This file gives unused leases back to the backend.

// An entryFate says what returnLeases does with the key's cache entry.
type entryFate int

const (
	keepEntry  entryFate = iota
	evictEntry           // the key also loses its denial, and any lease in flight
)

// returnLeases gives a key's leases back at once, and reports whether it had any.
func (l *Limit) returnLeases(ctx context.Context, hash uint64, fate entryFate) bool {
	if !l.cached.Load() {
		return false
	}
	s := l.cache.shard(hash)
	s.mu.Lock()
	if k := s.keys[hash]; k != nil {
		k.retireLeases(s)
		if fate == evictEntry {
			l.evictLocked(s, k)
		}
	}
	var unused []unusedLease
	s.unused = slices.DeleteFunc(s.unused, func(u unusedLease) bool {
		if u.hash == hash {
			unused = append(unused, u)
		}
		return u.hash == hash
	})
	s.mu.Unlock()
	for i := range unused {
		l.giveBack(ctx, &unused[i])
	}
	return len(unused) > 0
}

// refundable returns how many of the lease's events the backend still counts.
func (l *lease) refundable(now int64) int64 {
	if now >= l.resetAt { // includes notRefundable
		return 0
	}
	if def := l.receipt.StoreDef; def.Kind == table.Bucket { // some may have refilled
		return min(l.left, def.Bucket.Used(bucket.State{At: l.resetAt}, now))
	}
	return l.left
}

// giveBack refunds what the backend still counts of a lease. A backend that has failed may have lost the
// lease, and would then refund other events. Leases therefore wait until it has said that it has not,
// or are dropped if it cannot say. That also keeps a hung shard from costing a timeout for each.
func (l *Limit) giveBack(ctx context.Context, u *unusedLease) {
	n := u.refundable(l.c.executor.Now())
	if n == 0 || u.receipt.At <= l.c.loss.leasesForfeitedAt.Load() {
		return
	}
	err := ErrCircuitOpen // stands for a refund that was not sent
	if !l.c.mayHaveLostData() {
		about := storeapi.Refund{Knowledge: storeapi.Knowledge{Lease: true, Stamp: u.stamp}, Date: l.dateAfterChange(u.hash, &u.receipt)}
		_, err = l.returnToBackend(ctx, u.key, n, u.receipt.StoreMark, about)
	}
	switch {
	case !isBackendFault(ctx, err): // refunded, or the caller has given up
	case !l.c.cfg.DetectsLoss:
		l.c.loss.leasesForfeitedAt.Store(l.c.executor.Now())
	case !outcomeUnknown(err) && !keyUnusable(err): // certainly not refunded, so the next sweep tries again
		s := l.cache.shard(u.hash)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.unused = append(s.unused, *u)
	}
}

// sweepCaches returns the leases that have expired, or all leases.
func (c *Coordinator) sweepCaches(ctx context.Context, all bool) {
	var workers sync.WaitGroup
	slots := make(chan struct{}, flushConcurrency)
	for _, l := range c.strictLimits() {
		for _, u := range l.sweep(c.executor.Now(), all) {
			slots <- struct{}{}
			workers.Go(func() {
				l.giveBack(ctx, &u)
				<-slots
			})
		}
	}
	workers.Wait()
}
