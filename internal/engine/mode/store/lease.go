package store

import (
	"context"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/internal/callopt"
	"github.com/stint-go/stint/internal/engine/mode/fallback"
	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/storeapi"
	"github.com/stint-go/stint/internal/engine/table"
	"github.com/stint-go/stint/internal/saturate"
)

// This file decides requests from the cache, and makes the backend calls that fill and empty it.

// TryTake is the fast path of a take of n ≥ 1 events that a lease covers.
func (l *Limit) TryTake(hash uint64, now, n int64) (r table.Result, ok bool) {
	s := l.cache.shard(hash)
	s.mu.Lock()
	k := s.keys[hash]
	if k == nil {
		s.mu.Unlock()
		return r, false
	}
	first := &k.leases[0]
	left := first.left - n + k.leases[1].left
	if first.left < n || now >= first.until || left < k.renewBelow || k.policy != l.policy.Load() || l.fallback.Policy() == fallback.Local {
		s.mu.Unlock()
		return r, false
	}
	first.left -= n
	k.spent += n
	r = k.allowed(now, left)
	s.mu.Unlock()
	l.c.x.Table.Spend(l.handle, hash, now, n, false)
	return r, true
}

// Leases reports whether [Limit.TryTake] can succeed.
func (l *Limit) Leases() bool { return l.c.cfg.Leases && l.policy.Load().Near > 0 }

// decideCached decides req from a lease or a remembered denial, and reports whether it did. If a call
// in flight is likely to bring either, it waits for that call once, and shares its failure.
func (l *Limit) decideCached(ctx context.Context, now int64, p *Policy, req *op.Request, res *op.Result) (decided bool, err error) {
	decided, call := l.lookup(now, p, req, req.N, res)
	if !decided && call != nil {
		wait, cancel := l.c.withTimeout(context.WithoutCancel(ctx), 2*l.c.cfg.Timeout)
		defer cancel()
		select {
		case <-call.done:
		case <-wait.Done():
			return false, errNoTime
		case <-ctx.Done():
			return false, ctx.Err()
		}
		if call.err != nil {
			shared := *asFailure(call.err)
			shared.Unknown = false // req was not sent
			return false, &shared
		}
		decided, _ = l.lookup(l.c.x.Now(), p, req, req.N, res)
	}
	if decided {
		l.commitCached(req, res)
	}
	return decided, nil
}

// lookup fills res if the cache decides req, and otherwise returns the key's call in flight. The
// caller must pass a decision to commitCached or, if it is OK, to putBack. total is req.N or, in a
// TakeAll, op.Item.Total.
func (l *Limit) lookup(now int64, p *Policy, req *op.Request, total int64, res *op.Result) (decided bool, call *pendingCall) {
	s := l.cache.shard(req.Hash)
	s.mu.Lock()
	defer s.mu.Unlock()
	k := l.cachedLocked(s, p, req.Hash)
	if k == nil {
		return false, nil
	}
	left, n := k.leased(s, now), req.Consumes()
	if left > 0 && left >= req.N && req.Kind != op.Hold { // any node must be able to settle a hold
		*res = op.Result{Result: k.allowed(now, left-n), At: now, Source: op.SourceShared}
		if n > 0 {
			res.Receipt = k.spend(n).receipt
		}
		if left-n < k.renewBelow {
			k.renewBelow = 0
			l.c.tasks.spawn(func() { l.renew(k.key, k.hash) })
		}
		return true, nil
	}
	borrows := req.Kind == op.Reserve && p.def.Kind == table.Bucket && !k.denial.banned
	// A node has one waiter in the backend at a time, and a backoff would favor the last winner.
	if r, ok := k.denied(now, total); ok && !borrows && req.Kind != op.Wait {
		*res = op.Result{Result: r, At: now, Source: op.SourceShared, Banned: k.denial.banned}
		return true, nil
	}
	return false, k.call
}

// commitCached counts a decision of lookup.
func (l *Limit) commitCached(req *op.Request, res *op.Result) {
	switch {
	case !res.OK:
		l.handle.CountDenial(req.Denies())
	case req.Consumes() > 0:
		l.c.x.Table.Spend(l.handle, req.Hash, res.At, req.N, false)
		res.Receipt.Mark = l.handle.MarkFor(req.Hash, res.At)
	}
}

// putBack undoes an allowed decision of lookup.
func (l *Limit) putBack(req *op.Request, res *op.Result) {
	s := l.cache.shard(req.Hash)
	s.mu.Lock()
	defer s.mu.Unlock()
	res.Remaining = saturate.Add(res.Remaining, req.N)
	k := s.keys[req.Hash]
	if k == nil {
		return
	}
	for i := range k.leases {
		if from := &k.leases[i]; from.receipt == res.Receipt {
			from.left += req.N
			return
		}
	}
	s.unused = append(s.unused, unusedLease{k.key, k.hash, lease{left: req.N, stamp: k.stamp, resetAt: k.resetAt, receipt: res.Receipt}})
}

// A cachedCall is what a BackendRequest needs to update the cache.
type cachedCall struct {
	k       *cachedKey // nil if the key is not cached
	size    int64      // of the lease, which the request's N includes
	pending *pendingCall
	receipt op.Receipt
	stamp   int64  // see storeapi.Knowledge
	until   int64  // the latest end of the lease
	ends    int64  // of the key's definition
	refunds uint64 // k.refunds before the call
}

// prepare makes r update the cache, and adds a lease to it if the key's demand warrants one.
func (l *Limit) prepare(now int64, p *Policy, r *BackendRequest, renewal bool) {
	if p.Near == 0 || p.def.Slots || l.c.tasks.closed.Load() {
		return
	}
	mark := l.handle.MarkFor(r.Hash, now)
	s := l.cache.shard(r.Hash)
	s.mu.Lock()
	defer s.mu.Unlock()
	k := l.cachedLocked(s, p, r.Hash)
	if k == nil {
		if size := cachedKeyBytes + int64(len(r.Key)); l.c.cacheBytes.Add(size) > maxCacheBytes {
			l.c.cacheBytes.Add(-size)
			return
		}
		k = &cachedKey{policy: p.source, def: p.def, key: strings.Clone(r.Key), hash: r.Hash}
		l.cached.Store(true)
		if s.keys == nil {
			s.keys = make(map[uint64]*cachedKey)
		}
		s.keys[r.Hash] = k
	}
	c := &r.cached
	*c, k.usedAt = cachedCall{k: k, ends: p.until, refunds: k.refunds}, now
	// A leaky bucket's events each have their own time, so they cannot be leased.
	if (r.Kind == op.Take || r.Kind == op.Wait) && l.c.cfg.Leases && !p.def.Queue && !p.Bans {
		_, memory := p.def.Extent()
		life := min(leaseLife, memory)
		size := k.nextLease(now, r.N, life, p.nearThreshold())
		if k.leased(s, now); k.call == nil && k.leases[1].until == 0 && (r.N > 0 || renewal) {
			c.size, c.until, r.N = size, min(now+life, p.until), r.N+size
			c.receipt = op.Receipt{Route: op.Store, Confirmed: true, At: now, Node: l.c.x.Self, Mark: mark, StoreDef: p.def}
		}
	}
	if k.call == nil && (c.size > 0 || k.denial.until != 0) {
		k.call = &pendingCall{done: make(chan struct{})}
		c.pending = k.call
	}
}

// sendCached is send for prepared requests. A lease never causes a denial: if one may have, it is left
// out or returned, and the requests are sent again.
func (c *Coordinator) sendCached(ctx context.Context, requests []BackendRequest, into []op.Result) error {
	start := c.x.Now()
	err := c.send(ctx, requests, into)
	isDenied := func(res op.Result) bool { return !res.OK }
	if err == nil && slices.ContainsFunc(into, isDenied) && dropLeases(ctx, requests, into) {
		err = c.send(ctx, requests, into)
	}
	taken := err == nil && !slices.ContainsFunc(into, isDenied)
	for i := range requests {
		if r := &requests[i]; r.cached.k != nil {
			r.limit.finish(ctx, start, r, &into[i], taken, err)
		}
	}
	return err
}

// isBackendFault reports whether a call has failed for a reason that another caller would meet too,
// and not because its own caller has given up or run out of time.
func isBackendFault(ctx context.Context, err error) bool {
	return err != nil && asFailure(err) != nil && callopt.Budget(ctx, time.Nanosecond) > 0
}

// dropLeases removes the leases from denied requests, and returns those that their keys still have.
// It reports whether there were any.
func dropLeases(ctx context.Context, requests []BackendRequest, results []op.Result) (dropped bool) {
	for i := range requests {
		r, c := &requests[i], &requests[i].cached
		dropped = dropped || c.size > 0
		r.N, c.size = r.N-c.size, 0
		r.Pending, r.Sequence, r.Seen, r.Charge, r.knowledge = 0, 0, 0, false, storeapi.Knowledge{} // the backend has applied them
		if c.k != nil && !results[i].OK {
			dropped = r.limit.returnLeases(ctx, r.Hash, false) || dropped
		}
	}
	return dropped
}

// finish updates the cache with the outcome of a request that was sent at start. It makes res count the
// key's leases as available.
func (l *Limit) finish(ctx context.Context, start int64, r *BackendRequest, res *op.Result, taken bool, err error) {
	c, k, now := &r.cached, r.cached.k, l.c.x.Now()
	var fault error
	if isBackendFault(ctx, err) {
		fault = err
	}
	s := l.cache.shard(r.Hash)
	s.mu.Lock()
	defer s.mu.Unlock()
	if fault != nil && !l.c.cfg.DetectsLoss { // the key's shard may have lost the leases, so they can be spent but not refunded
		k.leases[0].resetAt, k.leases[1].resetAt = 0, 0
	}
	if c.pending != nil {
		k.call, c.pending.err = nil, fault
		close(c.pending.done)
	}
	if err != nil {
		return
	}
	k.remaining, k.resetAt = res.Remaining, saturate.Add(now, res.ResetAfter)
	switch {
	case !res.OK && r.Kind != op.Peek && r.Kind != op.Wait && c.refunds == k.refunds && r.total <= r.N:
		k.rememberDenial(now, r.N-c.size, c.ends, res)
	case taken && r.Consumes() > 0:
		k.rememberSuccess()
	}
	if c.size > 0 && taken {
		granted := lease{left: c.size, stamp: c.stamp, until: c.until, resetAt: saturate.Add(start, res.ResetAfter), receipt: c.receipt}
		granted.receipt.StoreMark = res.Receipt.StoreMark
		if k.def.Kind == table.Window {
			granted.until = min(granted.until, windowEnd(k.def, &granted, res.Remaining))
		}
		k.stamp = c.stamp
		k.add(s, now, granted)
	}
	if left := k.leased(s, now); left > 0 {
		res.Remaining, res.ResetAfter = saturate.Add(res.Remaining, left), k.resetAfter(now, left)
	}
}

// qualify keeps a result from presenting other nodes' leases as final. They come back within leaseLife.
func (l *Limit) qualify(r *BackendRequest, res *op.Result) {
	res.Provisional = res.Provisional && l.Leases() && !res.Banned
	if res.Provisional && !res.OK && r.Kind != op.Usage { // it is final if this node's own usage explains it
		res.Provisional = l.c.x.Table.Peek(l.handle, r.Hash, l.c.x.Now(), max(r.N, r.total)).OK
	}
	if res.Provisional && res.RetryAfter != bucket.Never {
		res.RetryAfter = min(res.RetryAfter, leaseLife)
	}
}

// windowEnd returns when the window of a lease ends by the backend's clock, or an earlier time.
// The difference is small unless a sliding window has few events yet.
func windowEnd(def *table.Def, granted *lease, remaining int64) int64 {
	if per, sliding := def.Window.Period(); sliding {
		// The budget is full per/count before the next window ends, and count is at most the usage.
		// The backend may have rounded that time up to a microsecond.
		used := max(def.Window.Events()-remaining, 1)
		return max(granted.resetAt-per+per/used-int64(time.Microsecond), 1)
	}
	return max(granted.resetAt, 1)
}

// renew leases more events for a busy key before it runs out.
func (l *Limit) renew(key string, hash uint64) {
	now := l.c.x.Now()
	p := l.policyFor(hash, now)
	used, banned := l.usage(hash, now)
	if !p.Strict || p.constant || banned {
		return
	}
	planned := BackendRequest{Request: op.Request{Kind: op.Take, Limit: l.handle, Key: key, Hash: hash}}
	if l.prepare(now, &p, &planned, true); planned.cached.pending == nil {
		return
	}
	r := l.backendRequest(&p, &planned.Request, used)
	r.cached = planned.cached
	_ = l.c.sendCached(context.Background(), []BackendRequest{r}, make([]op.Result, 1)) // a take will try again
}

// returnLeases gives a key's leases back at once, and reports whether it had any. If remove is set, the
// key also loses its denial and any lease in flight.
func (l *Limit) returnLeases(ctx context.Context, hash uint64, remove bool) bool {
	if !l.cached.Load() {
		return false
	}
	s := l.cache.shard(hash)
	s.mu.Lock()
	if k := s.keys[hash]; k != nil && remove {
		l.evictLocked(s, k)
	} else if k != nil {
		k.leased(s, math.MaxInt64)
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

// giveBack refunds what the backend still counts of a lease. A backend that has failed may have lost the
// lease, and would then refund other events. Leases therefore wait until it has said that it has not,
// or are dropped if it cannot say. That also keeps a hung shard from costing a timeout for each.
func (l *Limit) giveBack(ctx context.Context, u *unusedLease) {
	now, n := l.c.x.Now(), u.left
	if def := u.receipt.StoreDef; def.Kind == table.Bucket {
		n = min(n, def.Bucket.Used(bucket.State{At: u.resetAt}, now))
	}
	if n == 0 || now >= u.resetAt || l.c.loss.leasesForfeitedAt.Load() >= u.receipt.At {
		return
	}
	err := ErrCircuitOpen
	if !l.c.mayHaveLostData() {
		about := storeapi.Refund{Knowledge: storeapi.Knowledge{Lease: true, Stamp: u.stamp}, Date: l.refundDate(u.hash, &u.receipt)}
		_, err = l.refundInBackend(ctx, u.key, n, u.receipt.StoreMark, about)
	}
	switch {
	case !isBackendFault(ctx, err):
	case !l.c.cfg.DetectsLoss:
		l.c.loss.leasesForfeitedAt.Store(l.c.x.Now())
	case !outcomeUnknown(err) && !keyUnusable(err):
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
		for _, u := range l.sweep(c.x.Now(), all) {
			slots <- struct{}{}
			workers.Go(func() {
				l.giveBack(ctx, &u)
				<-slots
			})
		}
	}
	workers.Wait()
}
