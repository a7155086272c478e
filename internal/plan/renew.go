package plan

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-go/stint"
)

// This file serves a customer who moves from 500 a month to 200 a day. A key has one count, so the month's usage would
// count against that day, and lock out a customer who has just paid.
//
// Such a move therefore renews the key: it applies at once, and resets the usage. That happens at most once in each
// window of the new plan, because a request from a stale session looks like the first one after a payment. Only a customer
// who has had the better plan can send it, so a move to the default plan renews nothing. For the rest of that window, the key does not return to a default plan that it
// has left in this way, so it gets no more than the sum of both plans.
//
// An isolated replica cannot know which plan has written the count in Redis. There, the first request of each window
// renews the key, which normally has no usage then.

// renews reports whether a move between two plans renews the key. Both must be quotas with windows that end. The new one
// must have a shorter period, of at least a day, and allow more over the old period: a stale 100 a day renews no 10,000 a month.
func renews(from, to *stint.Limit) bool {
	hasWindows := from.Calendar != stint.NoCalendar || from.Algorithm == stint.FixedWindow
	return hasWindows && from.Events > 0 && to.Events > 0 && day <= Period(to) && Period(to) < Period(from) && perSecond(to) > perSecond(from)
}

// A renewal is one replica's attempt to renew a key. Its other fields are valid once done is closed.
type renewal struct {
	done    chan struct{}
	applies bool      // the new plan applies at once
	until   time.Time // when a request tries again
}

// renewals has the latest renewal of each key, so that parallel requests make only one, and wait for it.
type renewals struct {
	keys  sync.Map     // of *renewal
	swept atomic.Int64 // Unix time
}

// renew gives key the plan to, whose override has the given end, if that renews it; see [renews]. Otherwise
// it reports false, and the move is an ordinary change.
func (k *Keeper) renew(ctx context.Context, key string, from, to *stint.Limit, end time.Time) (applied bool, err error) {
	if k.node.Joining() { // it may only lack the key's override
		return false, nil
	}
	r := k.renewals.current(key)
	if r == nil {
		key, r = strings.Clone(key), &renewal{done: make(chan struct{})}
		if other, found := k.renewals.keys.LoadOrStore(key, r); found {
			r = other.(*renewal)
		} else {
			k.attempt(context.WithoutCancel(ctx), r, key, from, to, end)
		}
	}
	select {
	case <-r.done:
	case <-ctx.Done():
		return true, nil // the attempt writes the override, and this request is over
	}
	if !r.applies {
		return false, nil
	}
	return true, k.limiter.SetOverride(ctx, key, *to, end)
}

// attempt completes r. The reset precedes the override, or a peer could deny the old usage under the new plan.
func (k *Keeper) attempt(ctx context.Context, r *renewal, key string, from, to *stint.Limit, end time.Time) {
	defer close(r.done)
	k.renewals.sweep(time.Now())
	left, err := k.node.Renewed(ctx, k.name, key)
	if err != nil || left > 0 {
		if k.isolated && err == nil { // another replica has renewed the key, and this one only lacks its plan
			r.applies, r.until = true, time.Now().Add(left)
		}
		return
	}

	usage, err := k.limiter.Usage(ctx, key)
	if err != nil {
		return
	}
	if float64(usage.Used) > perSecond(to)*Period(from).Seconds() { // the key has had a larger plan than this replica knows of
		r.until = time.Now().Add(LowerInterval)
		return
	}
	if usage.Used > 0 {
		if _, err := k.limiter.Reset(ctx, key); err != nil {
			return
		}
	}

	r.applies = true
	if k.limiter.SetOverride(ctx, key, *to, end) != nil { // renew repeats that, and returns the error
		return
	}
	left = Period(to)
	if usage, err := k.limiter.Usage(ctx, key); err == nil && !usage.PeriodEnd.IsZero() {
		left = min(time.Until(usage.PeriodEnd), left+time.Hour) // a temporary override can have a longer window
	}
	if k.node.SetRenewed(ctx, k.name, key, left) == nil && k.isolated {
		r.until = time.Now().Add(left)
	}
}

// keepsRenewedPlan returns for how long key stays on its plan although requests name the default plan, or 0.
func keepsRenewedPlan(ctx context.Context, node Node, name, key string, base, own *stint.Limit) (left time.Duration) {
	if renews(base, own) && !node.SharesOnlyStore(name) { // another isolated replica would apply the default plan anyway
		left, _ = node.Renewed(ctx, name, key) // only a store fails
	}
	return left
}

// current returns the renewal of key that is running or still valid, or nil.
func (all *renewals) current(key string) *renewal {
	value, _ := all.keys.Load(key)
	r, _ := value.(*renewal)
	if r != nil && r.hasExpired(time.Now()) {
		all.keys.CompareAndDelete(key, r)
		return nil
	}
	return r
}

func (r *renewal) hasExpired(now time.Time) bool {
	select {
	case <-r.done:
		return !now.Before(r.until)
	default:
		return false
	}
}

// sweep drops expired renewals, at most once an hour.
func (all *renewals) sweep(now time.Time) {
	if last := all.swept.Load(); now.Unix()-last < 3600 || !all.swept.CompareAndSwap(last, now.Unix()) {
		return
	}
	for key, r := range all.keys.Range {
		if r.(*renewal).hasExpired(now) {
			all.keys.CompareAndDelete(key, r)
		}
	}
}
