package strict_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stint-go/stint"
)

// A hold that has ended counts in the fall-back to local as what was spent.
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
		r.shut(stint.CauseRefused)
		if d := n.Peek("ann", l); d.Remaining != 90 {
			t.Errorf("got %+v, want 90 left", d)
		}
	})
}

// What comes back of a hold comes back to the window that it was taken from.
func TestStrictHoldOfAnotherWindowLocally(t *testing.T) {
	withStore(t, 1, func(r *strictRig) {
		ctx, n := context.Background(), r.nodes[0]
		l := stint.PerHour(100).WithName("api").WithMode(stint.Strict).WithOnFailure(stint.FailLocal).WithAlgorithm(stint.FixedWindow)
		h, err := n.Hold(ctx, "ann", l, 50, 2*time.Hour)
		if err != nil || !h.OK {
			t.Fatalf("got %+v, %v", h, err)
		}
		time.Sleep(time.Hour)
		if d, err := n.Take(ctx, "ann", l, 80); err != nil || !d.OK {
			t.Fatalf("got %+v, %v", d, err)
		}
		if err := h.Release(ctx); err != nil {
			t.Fatal(err)
		}
		r.shut(stint.CauseRefused)
		if d := n.Peek("ann", l); d.Remaining != 20 {
			t.Errorf("got %+v, want 20 left of this hour", d)
		}
	})
}

// A hold that nobody has settled, or that another node has, counts in the fall-back to local
// until it expires, and no longer: made with the store or without.
func TestStrictHoldExpiresLocally(t *testing.T) {
	for _, away := range []bool{false, true} {
		withStore(t, 2, func(r *strictRig) {
			ctx, n := context.Background(), r.nodes[0]
			l := stint.PerHour(100).WithName("api").WithMode(stint.Strict).WithOnFailure(stint.FailLocal).WithAlgorithm(stint.FixedWindow)
			if away {
				r.shut(stint.CauseRefused)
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
			r.shut(stint.CauseRefused)
			if d := n.Peek("ann", l); d.Remaining > 50 {
				t.Errorf("away %v: got %+v, want the open hold to count", away, d)
			}
			time.Sleep(2 * time.Minute)
			if d := n.Peek("ann", l); d.Remaining != 100 {
				t.Errorf("away %v: got %+v, want all left once holds have expired", away, d)
			}
		})
	}
}

// A hold too many takes nothing, also of what a node has for itself.
func TestStrictTooManyHolds(t *testing.T) {
	withStore(t, 1, func(r *strictRig) {
		n := r.nodes[0]
		l := stint.PerHour(1_000_000).WithName("api").WithMode(stint.Strict).WithOnFailure(stint.FailLocal)
		r.shut(stint.CauseRefused)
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

// What was admitted without the store comes back to the window that it was taken from, or not at
// all. *It was given back of the window that ran by then, to whoever had used that up.*
func TestStrictGivesBackToItsWindow(t *testing.T) {
	ctx := context.Background()
	reserve := func(n *stint.Node, l stint.Limit) (back func(), err error) {
		res, err := n.Reserve(ctx, "ann", l, 50)
		return func() { res.Cancel() }, err
	}
	hold := func(n *stint.Node, l stint.Limit) (back func(), err error) {
		h, err := n.Hold(ctx, "ann", l, 50, 2*time.Hour)
		return func() { _ = h.Release(ctx) }, err
	}
	l := stint.PerHour(100).WithName("api").WithMode(stint.Strict).WithAlgorithm(stint.FixedWindow)
	tests := []struct {
		name  string
		limit stint.Limit
		away  bool
		take  func(n *stint.Node, l stint.Limit) (back func(), err error)
	}{
		{"reserved near", l.WithNear(0.6), false, reserve},
		{"reserved without the store", l, true, reserve},
		{"held without the store", l, true, hold},
		{"reserved, and then alone", l.WithOnFailure(stint.FailLocal), false, reserve},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			withStore(t, 1, func(r *strictRig) {
				n := r.nodes[0]
				if tt.away {
					r.shut(stint.CauseRefused)
				}
				back, err := tt.take(n, tt.limit)
				if err != nil {
					t.Fatal(err)
				}
				r.openDoors()
				time.Sleep(time.Hour)
				if d := n.AllowN("ann", tt.limit, 80); !d.OK || d.Source != stint.SourceStrict {
					t.Fatalf("got %+v", d)
				}
				back()
				r.Sync()
				if got := r.store.used(tt.limit, "ann"); got != 80 {
					t.Errorf("the store counts %d, want the 80 of this hour", got)
				}
				r.shut(stint.CauseRefused)
				if d := n.Peek("ann", tt.limit); d.Remaining != 20 {
					t.Errorf("got %+v without the store, want 20 left of this hour", d)
				}
			})
		})
	}
}
