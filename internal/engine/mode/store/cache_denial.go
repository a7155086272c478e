package store

import (
	"math/rand/v2"
	"time"

	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/table"
	"github.com/stint-go/stint/internal/saturate"
)

// This file remembers the backend's denials, so that an exhausted key does not cost a call per take.

const (
	maxDenial  = int64(250 * time.Millisecond)
	minBackoff = int64(2 * time.Millisecond)
	// maxLargerCosts bounds denial.larger. Further costs go to the backend.
	maxLargerCosts = 4
)

// A denialState is a key's last denial, and what outlasts it.
//
// A denial is remembered for its RetryAfter. If other nodes keep taking the events first, a growing random backoff
// extends that. Both are capped at maxDenial. Under a sliding window or log, a larger cost goes to the backend unless
// its own wait is remembered, and a key remembers the waits of five costs.
// A take of fewer events than the denied one still goes to the backend, as does every Wait.
type denialState struct {
	last    denial // zero after a success
	backoff int64  // grows while other nodes take the events first
	refunds uint64 // calls of forgetDenial; each outdates the denials in flight
}

// A denial applies to takes of n events or more or, if it is a ban, to all takes.
type denial struct {
	n           int64
	until       int64 // when takes go to the backend again
	retryAt     int64 // by the backend's RetryAfter for n events
	banned      bool
	provisional bool // see op.Result

	larger []deniedCost // under a sliding window or log, where only the backend knows their waits
}

type deniedCost struct{ n, retryAt int64 }

// largerRetryAt returns the retryAt of a cost above d.n, if d has it.
func (d *denial) largerRetryAt(n int64) (retryAt int64, ok bool) {
	for _, c := range d.larger {
		if c.n == n {
			return c.retryAt, true
		}
	}
	return 0, false
}

// slides reports whether k's events expire gradually, at times that depend on when they were taken.
func (k *cachedKey) slides() bool {
	_, sliding := k.def.Window.Period()
	return k.def.Kind == table.Log || (k.def.Kind == table.Window && sliding)
}

// denied returns the remembered denial of a take of n events, if there is one.
func (k *cachedKey) denied(now, n int64) (r table.Result, ok bool) {
	d := &k.denials.last
	capacity, _ := k.def.Extent()
	mayFit := n < d.n && !d.banned
	if now >= d.until || mayFit || n > capacity { // the last needs a RetryAfter of bucket.Never
		return r, false
	}
	var retryAt int64
	switch {
	case n == d.n || d.banned || d.provisional:
		retryAt = d.retryAt
	case k.def.Kind == table.Bucket: // the further events refill at a known rate
		retryAt = saturate.Add(d.retryAt, k.def.Bucket.Interval(n-d.n))
	case k.slides():
		retryAt, ok = d.largerRetryAt(n)
		if !ok {
			return r, false
		}
	default: // the events of a fixed window all come back at its end
		retryAt = max(d.retryAt, k.resetAt)
	}
	retryAt = max(retryAt, d.until)
	return table.Result{Remaining: k.remaining, RetryAfter: retryAt - now, ResetAfter: max(k.resetAt, retryAt) - now}, true
}

// A denialAction is what the cache does with a denial by the backend.
type denialAction int

const (
	ignoreDenial  denialAction = iota
	addLargerCost              // keep the remembered denial, and add this cost's wait to it
	replaceDenial
)

// denialAction returns what to do with res, the backend's denial of n events.
func (k *cachedKey) denialAction(now, n int64, res *op.Result) denialAction {
	last := &k.denials.last
	lastHasExactWait := now < last.until && !last.banned && !last.provisional
	switch {
	case res.RetryAfter == bucket.Never:
		return ignoreDenial
	case res.Banned:
		return replaceDenial
	case 0 < n && n <= res.Remaining: // the events fit, and were denied only as part of a TakeAll
		return ignoreDenial
	case k.slides() && lastHasExactWait && n > last.n && !res.Provisional:
		// If a denial of 5 events replaced that of 1, takes of 1 would go to the backend again. See
		// TestLargerCostGetsItsOwnRetryAfter.
		return addLargerCost
	}
	return replaceDenial
}

// rememberDenial stores res, the backend's denial of n events, until defEndsAt at the latest. It returns
// until when the cache will deny, or false if it has ignored res.
func (k *cachedKey) rememberDenial(now, n, defEndsAt int64, res *op.Result) (until int64, ok bool) {
	d := &k.denials.last
	retryAt := saturate.Add(now, res.RetryAfter)
	switch k.denialAction(now, n, res) {
	case ignoreDenial:
		return 0, false
	case addLargerCost:
		_, known := d.largerRetryAt(n)
		if !known && len(d.larger) < maxLargerCosts {
			d.larger = append(d.larger, deniedCost{n, retryAt})
		}
	case replaceDenial:
		k.denials.growBackoff(now)
		wait := min(k.withBackoff(res.RetryAfter), maxDenial)
		*d = denial{n: n, until: min(now+wait, defEndsAt), retryAt: retryAt, banned: res.Banned, provisional: res.Provisional}
	}
	return d.until, true
}

// growBackoff doubles the backoff if the last denial's RetryAfter has passed in vain, because other nodes
// compete for the events.
func (d *denialState) growBackoff(now int64) {
	if d.last.retryAt != 0 && now >= d.last.retryAt {
		d.backoff = min(max(2*d.backoff, minBackoff), maxDenial)
	}
}

// withBackoff returns wait, or a random time between half and all of the backoff if that is longer.
func (k *cachedKey) withBackoff(wait int64) int64 {
	backoff := k.denials.backoff
	fixedWindow := k.def.Kind == table.Window && !k.slides() // its events all come back at once
	if backoff == 0 || fixedWindow {
		return wait
	}
	return max(wait, backoff/2+rand.Int64N(backoff/2+1))
}

// end forgets the denial. The backoff shrinks faster than it grows, so that it disappears when the
// competition does.
func (d *denialState) end() {
	d.last = denial{}
	d.backoff /= 4
	if d.backoff < minBackoff {
		d.backoff = 0
	}
}

// forgetDenial lets a key's next request reach the backend, after this node has made the remembered wait
// wrong: by a refund, reset, charge, settlement or ban.
func (l *Limit) forgetDenial(hash uint64) {
	if !l.cached.Load() {
		return
	}
	s := l.cache.shard(hash)
	s.mu.Lock()
	defer s.mu.Unlock()
	if k := s.keys[hash]; k != nil {
		k.denials.refunds++
		k.denials.end()
	}
}
