package strict_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
)

// Under FailLocal, a settled hold counts as its settled amount.
func TestStrictHoldThenLocal(t *testing.T) {
	withStore(t, 1, func(r *strictRig) {
		ctx, n := context.Background(), r.nodes[0]
		l := stint.PerHour(100).WithName("api").WithMode(stint.Strict).WithOnFailure(stint.FailLocal)
		h, err := n.Hold(ctx, "ann", l, 100, time.Minute)
		if err != nil || !h.OK {
			t.Fatalf("got %+v, %v", h, err)
		}
		if err := h.Settle(ctx, 10); err != nil {
			t.Fatal(err)
		}
		r.failStore(stint.CauseRefused)
		if d := n.Peek("ann", l); d.Remaining != 90 {
			t.Errorf("got %+v, want 90 left", d)
		}
	})
}

// A hold is refunded to the window that it was taken from.
func TestStrictHoldOfAnotherWindowLocally(t *testing.T) {
	withStore(t, 1, func(r *strictRig) {
		ctx, n := context.Background(), r.nodes[0]
		l := stint.PerMinute(100).WithName("api").WithMode(stint.Strict).WithOnFailure(stint.FailLocal).WithAlgorithm(stint.FixedWindow)
		h, err := n.Hold(ctx, "ann", l, 50, 2*time.Minute)
		if err != nil || !h.OK {
			t.Fatalf("got %+v, %v", h, err)
		}
		time.Sleep(time.Minute)
		if d, err := n.Take(ctx, "ann", l, 80); err != nil || !d.OK {
			t.Fatalf("got %+v, %v", d, err)
		}
		if err := h.Release(ctx); err != nil {
			t.Fatal(err)
		}
		r.failStore(stint.CauseRefused)
		if d := n.Peek("ann", l); d.Remaining != 20 {
			t.Errorf("got %+v, want 20 left of this window", d)
		}
	})
}

// Under FailLocal, an open hold counts until it
// expires, whether or not the store granted it.
func TestStrictHoldExpiresLocally(t *testing.T) {
	for _, storeDown := range []bool{false, true} {
		withStore(t, 2, func(r *strictRig) {
			ctx, n := context.Background(), r.nodes[0]
			l := stint.PerHour(100).WithName("api").WithMode(stint.Strict).WithOnFailure(stint.FailLocal).WithAlgorithm(stint.FixedWindow)
			if storeDown {
				r.failStore(stint.CauseRefused)
			}
			hold := func(events int64) stint.HoldID {
				h, err := n.Hold(ctx, "ann", l, events, time.Minute)
				if err != nil || !h.OK {
					t.Fatalf("got %+v, %v", h, err)
				}
				return h.ID()
			}
			hold(50)
			elsewhere := hold(30)
			r.Sync()
			if err := r.nodes[1].Settle(ctx, elsewhere, 0); err != nil {
				t.Fatal(err)
			}
			r.failStore(stint.CauseRefused)
			if d := n.Peek("ann", l); d.Remaining > 50 {
				t.Errorf("store down %v: got %+v, want the open hold to count", storeDown, d)
			}
			time.Sleep(2 * time.Minute)
			if d := n.Peek("ann", l); d.Remaining != 100 {
				t.Errorf("store down %v: got %+v, want 100 remaining after the holds expire", storeDown, d)
			}
		})
	}
}

// A hold that another node settles at once counts as its cost in the store and in each fallback.
func TestStrictHoldSettledAtOnceElsewhere(t *testing.T) {
	for _, policy := range []string{"peers", "local"} {
		withStore(t, 2, func(r *strictRig) {
			l, err := stint.ParseLimit("100/h mode=strict algorithm=fixed-window on_failure=" + policy)
			if err != nil {
				r.Fatal(err)
			}
			h, err := r.nodes[0].Hold(r.Context(), "ann", l, 10, time.Hour)
			if err != nil {
				r.Fatal(err)
			}
			if err := r.nodes[1].Settle(r.Context(), h.ID(), 30); err != nil {
				r.Fatal(err)
			}
			r.Sync()
			r.CheckRemaining(70, "ann", l, r.nodes...)
			r.failStore(stint.CauseRefused)
			r.CheckRemaining(70, "ann", l, r.nodes[0])
		})
	}
}

func TestStrictLateReleaseLocally(t *testing.T) {
	withStore(t, 1, func(r *strictRig) {
		n, l := r.nodes[0], stint.PerSecond(100).WithName("api").WithMode(stint.Strict).WithOnFailure(stint.FailLocal)
		r.failStore(stint.CauseRefused)
		h, err := n.Hold(r.Context(), "ann", l, 100, time.Hour)
		if err != nil {
			r.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		n.AllowN("ann", l, 100)
		if err := h.Release(r.Context()); err != nil {
			r.Fatal(err)
		}
		r.CheckRemaining(0, "ann", l, n)
	})
}

// A hold rejected with ErrTooManyHolds consumes nothing from the local fallback.
func TestStrictTooManyHolds(t *testing.T) {
	testkit.Long(t)
	withStore(t, 1, func(r *strictRig) {
		n := r.nodes[0]
		l := stint.PerHour(1_000_000).WithName("api").WithMode(stint.Strict).WithOnFailure(stint.FailLocal)
		r.failStore(stint.CauseRefused)
		var err error
		held := int64(-1)
		for ; err == nil; held++ {
			_, err = n.Hold(context.Background(), "ann", l, 1, time.Minute)
		}
		if d := n.Peek("ann", l); !errors.Is(err, stint.ErrTooManyHolds) || d.Remaining != 1_000_000-held {
			t.Errorf("%d left after %d holds and %v", d.Remaining, held, err)
		}
	})
}

// Events allowed without the store are refunded to their own window, never to a later one.
func TestStrictRefundsToItsWindow(t *testing.T) {
	ctx := context.Background()
	reserve := func(n *stint.Node, l stint.Limit) (refund func(), err error) {
		res, err := n.Reserve(ctx, "ann", l, 50)
		return func() { res.Cancel() }, err
	}
	hold := func(n *stint.Node, l stint.Limit) (refund func(), err error) {
		h, err := n.Hold(ctx, "ann", l, 50, 2*time.Minute)
		return func() { _ = h.Release(ctx) }, err
	}
	l := stint.PerMinute(100).WithName("api").WithMode(stint.Strict).WithAlgorithm(stint.FixedWindow)
	tests := []struct {
		name      string
		limit     stint.Limit
		storeDown bool
		take      func(n *stint.Node, l stint.Limit) (refund func(), err error)
	}{
		{"reserved near", l.WithNear(0.6), false, reserve},
		{"reserved without the store", l, true, reserve},
		{"held without the store", l, true, hold},
		{"reserved with local fallback", l.WithOnFailure(stint.FailLocal), false, reserve},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			withStore(t, 1, func(r *strictRig) {
				n := r.nodes[0]
				if tt.storeDown {
					r.failStore(stint.CauseRefused)
				}
				refund, err := tt.take(n, tt.limit)
				if err != nil {
					t.Fatal(err)
				}
				r.restoreStore()
				time.Sleep(time.Minute)
				if d := n.AllowN("ann", tt.limit, 80); !d.OK || d.Source != stint.SourceStrict {
					t.Fatalf("got %+v", d)
				}
				refund()
				r.Sync()
				if got := r.store.used(tt.limit, "ann"); got != 80 {
					t.Errorf("the store counts %d, want the 80 of this window", got)
				}
				r.failStore(stint.CauseRefused)
				if d := n.Peek("ann", tt.limit); d.Remaining != 20 {
					t.Errorf("got %+v without the store, want 20 left of this window", d)
				}
			})
		})
	}
}
