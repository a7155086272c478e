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
// Such a move therefore renews the key: it applies at once, and resets the usage. A request from a stale session looks like
// the first one after a payment, so a flag allows that only once in each window of the new plan. Only a customer who has
// had the better plan can send such a request, so a move to the default plan renews nothing.
//
// A key that has used the better plan in a window has the flag too, and does not return to the default plan before that
// window ends. It then gets no more than the sum of both plans, and one stale request clears no usage.
//
// An isolated replica that lacks a key's plan cannot know which plan has written the count in Redis. So those that have
// the plan set the flag at their first request in each window.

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
// it reports false, and the move is an ordinary change. from is nil if an isolated replica has that plan already.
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
		if k.isolated && err == nil { // another replica has served the key under this plan
			r.applies, r.until = true, time.Now().Add(left)
		}
		return
	}

	if from != nil {
		usage, err := k.limiter.Usage(ctx, key)
		if k.isolated && usage.Used/2 > from.Events { // a cost can exceed a quota, but this is the usage of a larger plan
			r.until = time.Now().Add(LowerInterval)
			return
		}
		if err == nil && usage.Used > 0 {
			_, err = k.limiter.Reset(ctx, key)
		}
		if err != nil {
			return
		}
	}

	r.applies = true
	overrideErr := k.limiter.SetOverride(ctx, key, *to, end) // renew repeats that, and returns the error
	usage, _ := k.limiter.Usage(ctx, key)
	left = restOfWindow(usage, to)
	flagErr := k.node.SetRenewed(ctx, k.name, key, left)
	if k.isolated || overrideErr != nil || flagErr != nil { // each request would otherwise try again
		r.until = time.Now().Add(left)
	}
}

// restOfWindow returns how long the current window of plan lasts, given the key's usage, which is zero if it is unknown.
func restOfWindow(usage stint.Usage, plan *stint.Limit) time.Duration {
	if usage.PeriodEnd.IsZero() {
		return Period(plan)
	}
	return min(time.Until(usage.PeriodEnd), Period(plan)+time.Hour) // a temporary override can have a longer window
}

// leave precedes a move from plan to one that it renews. It reports whether the key has used plan in the current window.
func (k *Keeper) leave(ctx context.Context, key string, plan *stint.Limit) (used bool) {
	ctx = context.WithoutCancel(ctx)
	// The usage that an isolated replica reads can be another replica's under the new plan.
	if left, _ := k.node.Renewed(ctx, k.name, key); left > 0 || k.isolated {
		return left > 0
	}
	usage, _ := k.limiter.Usage(ctx, key)
	// Under a temporary override, the usage can be that of a longer window.
	return usage.Used > 0 && time.Until(usage.PeriodEnd) <= Period(plan)+time.Hour &&
		k.node.SetRenewed(ctx, k.name, key, restOfWindow(usage, plan)) == nil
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
