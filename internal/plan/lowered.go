package plan

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-go/stint"
)

// loweredRates remembers what keys had used when this replica lowered their rate. A smaller bucket
// or a shorter window forgets usage, which must count again if the key returns to its plan. Only the
// replica that lowered the rate restores the usage, so that the others do not charge it too.
//
// It does so when it next serves the key, unless any replica has reset the key in between. The amounts are only
// in memory, so a replica that has restarted restores nothing.
//
// For example, a key has used 800 of a bucket of 1,000, and moves to a bucket of 100. If it returns to the large
// bucket, the 700 forgotten events count again, less what would have refilled by then. Only a [Keeper] does this:
// a program's own call of [stint.Limiter.SetOverride] never brings back forgotten usage.
type loweredRates struct {
	keys  sync.Map     // of *formerUsage
	swept atomic.Int64 // Unix time; 0 until a key is remembered
}

// formerUsage is a key's usage under a plan that it has left. It is immutable once stored.
type formerUsage struct {
	plan     stint.Limit
	used     int64
	from, to time.Time // when it was read, and when it has expired
	restored int64     // the capacity up to which it has been restored

	wasReset  func(context.Context) bool // since it was read
	restoring *sync.Once                 // of the next restore, for which parallel requests wait
}

// at returns how much of the usage the plan would still count. For a sliding window or log, it is
// an estimate.
func (f *formerUsage) at(now time.Time) int64 {
	switch {
	case !now.Before(f.to):
		return 0
	case f.plan.Algorithm == stint.FixedWindow:
		return f.used
	}
	return f.used - int64(now.Sub(f.from).Seconds()*perSecond(&f.plan))
}

// readUsage dates the usage of a key that is about to leave plan.
func readUsage(limiter *stint.Limiter, key string, plan stint.Limit, used int64, wasReset func(context.Context) bool) *formerUsage {
	now := time.Now()
	d := limiter.Peek(key)
	return &formerUsage{plan: plan, used: used, from: now, to: now.Add(d.ResetAfter), wasReset: wasReset}
}

// remember records f for a key whose new rate keeps up to kept events. It must follow the change, or
// a parallel request would find nothing to restore, and drop f.
func (l *loweredRates) remember(ctx context.Context, key string, f *formerUsage, kept int64) {
	l.sweep(f.from)
	if old := l.find(key); old != nil && old.at(f.from) > f.used && !old.wasReset(context.WithoutCancel(ctx)) {
		*f = *old
	}
	f.restored, f.restoring = kept, new(sync.Once)
	l.keys.Store(key, f)
}

func (l *loweredRates) find(key string) *formerUsage {
	if l.swept.Load() == 0 {
		return nil
	}
	value, _ := l.keys.Load(key)
	f, _ := value.(*formerUsage)
	return f
}

// restore raises the usage of key to what was remembered, as far as its rate has room.
func (l *loweredRates) restore(ctx context.Context, node Node, limiter *stint.Limiter, key string) {
	f := l.find(key)
	if f == nil {
		return
	}
	rate := limiter.Limit()
	if own, _, found := limiter.RegularOverride(key); found {
		rate = own.Limit
	}
	if rate != limiter.LimitFor(key) {
		return // a temporary override applies, which is no return to the plan
	}
	room := capacity(&rate)
	if room == math.MaxInt64 || room <= f.restored || !IsBucket(&rate) && Period(&rate) < Period(&f.plan) {
		return
	}

	f.restoring.Do(func() {
		f.charge(context.WithoutCancel(ctx), node, limiter, key, room)
		if room >= capacity(&f.plan) {
			l.keys.CompareAndDelete(key, f)
			return
		}
		next := *f
		next.restored, next.restoring = room, new(sync.Once)
		l.keys.CompareAndSwap(key, f, &next)
	})
}

// charge raises the usage of key to f's, but not above room, unless the key has been reset.
func (f *formerUsage) charge(ctx context.Context, node Node, limiter *stint.Limiter, key string, room int64) {
	lost := func() int64 {
		usage, err := limiter.Usage(ctx, key)
		if err != nil || f.wasReset(ctx) {
			return 0
		}
		return min(f.at(time.Now()), room) - usage.Used
	}
	if lost() <= 0 {
		return
	}

	// A customer who keeps retrying gets here right after its payment, before the reset does. If replication is
	// slower than usual, the charge undoes that reset.
	node.AwaitReplication(ctx)
	if n := lost(); n > 0 {
		_, _ = limiter.Charge(ctx, key, n) // a charge must not be repeated
	}
}

// sweep drops expired usage, at most once a minute.
func (l *loweredRates) sweep(now time.Time) {
	if last := l.swept.Load(); now.Unix()-last < 60 || !l.swept.CompareAndSwap(last, now.Unix()) {
		return
	}
	for key, f := range l.keys.Range {
		if f.(*formerUsage).at(now) <= 0 {
			l.keys.CompareAndDelete(key, f)
		}
	}
}
