package takertest

import (
	"context"
	"time"

	"github.com/stint-go/stint"
)

// An overrider is a Taker that keeps overrides. A store alone does not.
type overrider interface {
	SetOverride(ctx context.Context, key string, l, rate stint.Limit, until time.Time) error
	RemoveOverride(ctx context.Context, key string, l stint.Limit) error
}

// override sets the key's override on the next Taker, or skips the case if it has none.
func (r *Rig) override(l, rate stint.Limit) {
	r.Helper()
	o, ok := r.next().(overrider)
	if !ok {
		r.Skip("the Taker has no overrides")
	}
	r.must(o.SetOverride(bg, r.key(), l, rate, time.Time{}))
	r.replicate()
}

func (r *Rig) removeOverride(l stint.Limit) {
	r.Helper()
	r.must(r.next().(overrider).RemoveOverride(bg, r.key(), l))
	r.replicate()
}

// overridden checks that a key keeps its usage as its override changes.
func overridden(r *Rig, l stint.Limit) {
	set := func(events int64) { r.override(l, stint.Limit{Events: events, Per: l.Per}) }
	r.take(r.key(), l, 70)
	set(50)
	if d := r.take(r.key(), l, 1); d.OK {
		r.Errorf("got %+v with 70 of 50 used", d)
	}
	set(150)
	kept := int64(70)
	if l.Algorithm == stint.TokenBucket || l.Algorithm == stint.LeakyBucket {
		kept = 50 // a smaller plan leaves a bucket empty, not in debt
	}
	r.checkRemaining(150-kept, r.key(), l)
	r.checkRemaining(100, r.key()+" other", l)
	if d := r.take(r.key(), l, 20); !d.OK || d.Remaining != 130-kept {
		r.Errorf("got %+v with %d of 150 used", d, kept+20)
	}
	r.removeOverride(l)
	r.checkRemaining(80-kept, r.key(), l)
}

// unlimitedKey checks that what an unlimited key holds or reserves is neither counted nor refunded.
func unlimitedKey(r *Rig, l stint.Limit) {
	r.take(r.key(), l, 70)
	r.override(l, stint.Unlimited())
	taker := r.next()
	_, cancel, err := taker.Reserve(bg, r.key(), l, 20)
	r.must(err)
	_, id, err := taker.Hold(bg, r.key(), l, 5, time.Hour)
	r.must(err)
	r.removeOverride(l)
	cancel()
	r.must(taker.Settle(bg, id, 8))
	r.replicate()
	r.checkRemaining(30, r.key(), l)
}

// blockedKey checks that work that ends after its key was blocked is still charged.
func blockedKey(r *Rig, l stint.Limit) {
	r.override(l, stint.Blocked())
	for _, n := range []int64{40, 900} {
		if d, err := r.next().Charge(bg, r.key(), l, n); err != nil || d.OK {
			r.Errorf("Charge(%d): got %+v, %v, want a denial", n, d, err)
		}
		r.replicate()
	}
	r.removeOverride(l)
	for range r.Takers {
		r.peek(r.key(), l, 1) // delivers pending writes
	}
	_, err := r.next().Return(bg, r.key(), l, 870)
	r.must(err)
	r.replicate()
	r.checkRemaining(30, r.key(), l)
}
