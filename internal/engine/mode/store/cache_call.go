package store

import (
	"context"
	"slices"
	"time"

	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/internal/callopt"
	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/storeapi"
	"github.com/stint-go/stint/internal/saturate"
)

// This file has the backend calls that fill the cache: prepare, then sendCached, which ends in finish.

// A take that waits for the renewal of a lease, or is retried without its lease, can last a few times Config.Timeout.

// A cachedCall is what a BackendRequest needs to update the cache.
type cachedCall struct {
	k         *cachedKey  // nil if the key is not cached
	shared    *sharedCall // nil unless other takes wait for this request
	lease     lease       // as requested, if left > 0; the request's N includes those events
	defEndsAt int64       // when the key's definition ends
	refunds   uint64      // k.denials.refunds before the call
}

// A sharedCall is a backend call whose response is likely to decide concurrent takes too.
type sharedCall struct {
	done chan struct{}
	err  error // the backend's fault, if any; valid after done is closed
}

// A callPurpose says why a request goes to the backend.
type callPurpose int

const (
	forCaller  callPurpose = iota
	forRenewal             // a take of no events, which only carries a lease
)

// prepare makes r update the cache, and adds a lease to r.N if the key's demand warrants one. It reports
// whether r has become the key's shared call. If so, the caller must pass it to sendCached.
func (l *Limit) prepare(now int64, p *Policy, r *BackendRequest, purpose callPurpose) (shared bool) {
	if p.Near == 0 || p.def.Slots || l.c.tasks.closed.Load() {
		return false
	}
	mark := l.handle.MarkFor(r.Hash, now) // not under the shard's lock, which is a leaf
	s := l.cache.shard(r.Hash)
	s.mu.Lock()
	defer s.mu.Unlock()
	k := l.ensureCachedLocked(s, p, r.Key, r.Hash)
	if k == nil {
		return false
	}
	k.usedAt = now
	r.cached = cachedCall{k: k, defEndsAt: p.until, refunds: k.denials.refunds}

	if l.c.cfg.Leases && leasable(p, r.Kind) {
		_, retention := p.def.Extent()
		life := min(leaseLife, retention)
		recent := k.demand.record(now, r.N, life)
		k.expireLeases(s, now)
		wantsEvents := r.N > 0 || purpose == forRenewal
		if wantsEvents && k.call == nil && !k.leases.full() {
			r.cached.lease = lease{
				left:      leaseSize(r.N, recent, k.leases.lastSize, k.headroom(p)),
				expiresAt: min(now+life, p.until),
				receipt:   op.Receipt{Route: op.Store, Confirmed: true, At: now, Node: l.c.executor.Self, Mark: mark, StoreDef: p.def},
			}
			r.N += r.cached.lease.left
		}
	}

	// The response will bring a lease or, if the last one was a denial, probably another denial.
	decidesOthers := r.cached.lease.left > 0 || k.denials.last.until != 0
	if k.call != nil || !decidesOthers {
		return false
	}
	k.call = &sharedCall{done: make(chan struct{})}
	r.cached.shared = k.call
	return true
}

// leasable reports whether a request of the given kind may lease events under p. A leaky bucket's events
// each have their own time, so they cannot be leased. Neither can those of a limit with bans,
// because unused leases could get a key banned below its limit; see Policy.Bans.
func leasable(p *Policy, kind op.Kind) bool {
	return (kind == op.Take || kind == op.Wait) && !p.def.Queue && !p.Bans
}

// renew leases more events for a busy key before it runs out.
func (l *Limit) renew(key string, hash uint64) {
	now := l.c.executor.Now()
	p := l.policyFor(hash, now)
	used, banned := l.usage(hash, now)
	if !p.Strict || p.constant || banned {
		return
	}
	planned := BackendRequest{Request: op.Request{Kind: op.Take, Limit: l.handle, Key: key, Hash: hash}}
	shared := l.prepare(now, &p, &planned, forRenewal)
	if !shared { // there is nothing to lease, or another call is in flight
		return
	}
	r := l.backendRequest(&p, &planned.Request, used) // only now, because it marks a pending write as in flight
	r.cached = planned.cached
	_ = l.c.sendCached(context.Background(), []BackendRequest{r}, make([]op.Result, 1)) // a take will try again
}

// sendCached is send for prepared requests. A lease never causes a denial: if one may have, it is left
// out or returned, and the requests are sent again.
func (c *Coordinator) sendCached(ctx context.Context, requests []BackendRequest, into []op.Result) error {
	start := c.executor.Now()
	err := c.send(ctx, requests, into)
	if err == nil && anyDenied(into) {
		mayFitNow := false
		for i := range requests {
			r := &requests[i]
			if r.removeLease() {
				mayFitNow = true
			}
			r.removeAppliedWrite()
			if r.cached.k != nil && !into[i].OK {
				returned := r.limit.returnLeases(ctx, r.Hash, keepEntry)
				mayFitNow = mayFitNow || returned
			}
		}
		if mayFitNow {
			err = c.send(ctx, requests, into)
		}
	}
	taken := err == nil && !anyDenied(into)
	for i := range requests {
		if r := &requests[i]; r.cached.k != nil {
			r.limit.finish(ctx, start, r, &into[i], taken, err)
		}
	}
	return err
}

func anyDenied(results []op.Result) bool {
	return slices.ContainsFunc(results, func(res op.Result) bool { return !res.OK })
}

// removeLease makes r ask only for its caller's events, and reports whether it had asked for more.
func (r *BackendRequest) removeLease() bool {
	size := r.cached.lease.left
	r.N -= size
	r.cached.lease.left = 0
	return size > 0
}

// removeAppliedWrite removes the pending write and the usage to restore, which the backend applies even if
// it denies r.
func (r *BackendRequest) removeAppliedWrite() {
	r.Pending = 0
	r.Sequence = 0
	r.Charge = false
	r.Seen, r.knowledge = 0, storeapi.Knowledge{}
}

// isBackendFault reports whether a call has failed for a reason that another caller would meet too,
// and not because its own caller has given up or run out of time.
func isBackendFault(ctx context.Context, err error) bool {
	return err != nil && asFailure(err) != nil && callopt.Budget(ctx, time.Nanosecond) > 0
}

// finish updates the cache with the outcome of a request that was sent at start. taken reports that the
// backend has allowed all requests of the call. finish makes res agree with what the cache will say next.
func (l *Limit) finish(ctx context.Context, start int64, r *BackendRequest, res *op.Result, taken bool, err error) {
	c := &r.cached
	k := r.cached.k
	now := l.c.executor.Now()
	var fault error
	if isBackendFault(ctx, err) {
		fault = err
	}

	s := l.cache.shard(r.Hash)
	s.mu.Lock()
	defer s.mu.Unlock()
	if fault != nil && !l.c.cfg.DetectsLoss {
		// The key's part of the backend may have lost the leases, and would then refund other nodes' events.
		// See TestLeaseOfAFailedShardIsNotRefunded.
		k.leases.forfeitRefunds()
	}

	if c.shared != nil {
		k.call = nil
		if fault != ErrCircuitOpen { // it may be open only for short deadlines, so each waiting caller checks for itself
			c.shared.err = fault
		}
		close(c.shared.done)
	}

	if err != nil {
		return
	}
	k.remaining = res.Remaining
	k.resetAt = saturate.Add(now, res.ResetAfter)

	if !res.OK && deniesNextTake(r, k.denials.refunds) {
		until, remembered := k.rememberDenial(now, r.N-c.lease.left, c.defEndsAt, res)
		if remembered { // an earlier retry would be denied from the cache; see TestRememberedRetryAfterIsEnough
			res.RetryAfter = max(res.RetryAfter, until-now)
			res.ResetAfter = max(res.ResetAfter, res.RetryAfter)
		}
	}
	if taken && r.Consumes() > 0 {
		k.denials.end()
	}
	if taken && c.lease.left > 0 {
		k.addLease(s, now, grantedLease(c.lease, k.def, start, res))
	}

	k.expireLeases(s, now)
	if left := k.leases.left(); left > 0 { // used for the backend, but available to the caller
		res.Remaining = saturate.Add(res.Remaining, left)
		res.ResetAfter = k.resetAfter(now, left)
	}
}

// deniesNextTake reports whether the backend's denial of r holds for the key's next take of as many events.
// refunds is the key's denialState.refunds now.
func deniesNextTake(r *BackendRequest, refunds uint64) bool {
	switch {
	case r.Kind == op.Peek || r.Kind == op.Wait: // neither leaves a denial; for waiters, see lookup
		return false
	case refunds != r.cached.refunds:
		// This node has refunded events while r was in flight, so the next take may fit. See
		// TestRefundOutlastsAnEarlierDenial.
		return false
	case r.total > r.N:
		// A TakeAll takes 3 events of a key and then 2. The second denial and its wait are about 5 events,
		// and a take of 2 may fit sooner.
		return false
	}
	return true
}

// qualify keeps a result from presenting other nodes' leases as final. They come back within leaseLife.
func (l *Limit) qualify(r *BackendRequest, res *op.Result) {
	res.Provisional = res.Provisional && l.Leases() && !res.Banned
	if res.Provisional && !res.OK && r.Kind != op.Usage { // a denial is final if this node's own usage explains it
		res.Provisional = l.c.executor.Table.Peek(l.handle, r.Hash, l.c.executor.Now(), max(r.N, r.total)).OK
	}
	if res.Provisional && res.RetryAfter != bucket.Never {
		res.RetryAfter = min(res.RetryAfter, leaseLife)
	}
}
