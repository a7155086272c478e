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

// overridden checks that a key keeps its usage as its override changes.
func overridden(r *Rig, l stint.Limit) {
	if _, ok := r.Takers[0].(overrider); !ok {
		r.Skip("the Taker has no overrides")
	}
	set := func(events int64) {
		r.must(r.next().(overrider).SetOverride(bg, r.key(), l, stint.Limit{Events: events, Per: l.Per}, time.Time{}))
		r.replicate()
	}
	r.take(r.key(), l, 70)
	set(50)
	if d := r.take(r.key(), l, 1); d.OK {
		r.Errorf("got %+v with 70 of 50 used", d)
	}
	set(160)
	r.checkRemaining(90, r.key(), l)
	r.checkRemaining(100, r.key()+" other", l)
	if d := r.take(r.key(), l, 20); !d.OK || d.Remaining != 70 {
		r.Errorf("got %+v with 90 of 160 used", d)
	}
	r.must(r.next().(overrider).RemoveOverride(bg, r.key(), l))
	r.replicate()
	r.checkRemaining(10, r.key(), l)
}
