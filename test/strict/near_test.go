package strict_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// Below its Near a limit is decided in memory, above by the store, which has been told.
func TestNear(t *testing.T) {
	eachAlgorithm(t, func(t *testing.T, l stint.Limit) {
		l = l.WithNear(0.8)
		withStore(t, 1, func(r *strictRig) {
			n := r.nodes[0]
			for i := range 80 {
				if d := n.Allow("ann", l); !d.OK || d.Source != stint.SourceShared || d.Remaining != int64(99-i) {
					t.Fatalf("take %d: got %+v", i, d)
				}
			}
			synctest.Wait() // a question takes along what is owed, but for what came after a push that is under way
			if d := n.Peek("ann", l); !d.OK || d.Source != stint.SourceStrict || d.Remaining != 20 {
				t.Errorf("got %+v, want the store to know of 80", d)
			}
			if d := n.AllowN("ann", l, 21); d.OK || d.Source != stint.SourceStrict {
				t.Errorf("21 of 20: got %+v", d)
			}
			for range 30 {
				n.Allow("ann", l)
			}
			s := n.Stats()
			if got := s.Limits[0]; got.AllowedBy != [4]int64{0, 80, 20, 0} || got.DeniedBy != [4]int64{0, 0, 31, 0} {
				t.Errorf("counted %+v", got)
			}
			if r.store.used(l, "ann") != 100 || s.Strict.Owed != 0 {
				t.Errorf("the store counts %d, %d owed, want all and none", r.store.used(l, "ann"), s.Strict.Owed)
			}
		})
	})
}

// What was decided in memory reaches the store without another call, and once.
func TestNearIsPushed(t *testing.T) {
	withStore(t, 1, func(r *strictRig) {
		n, l := r.nodes[0], stint.PerHour(1000).WithName("api").WithMode(stint.Strict).WithNear(0.5)
		n.AllowN("ann", l, 3)
		if got := r.store.used(l, "ann"); got != 0 {
			t.Errorf("%d told at once, want it to wait for more", got)
		}
		r.Sync()
		if got := r.store.used(l, "ann"); got != 3 {
			t.Errorf("the store counts %d after an interval, want 3", got)
		}
		n.AllowN("ann", l, 400) // half of what was left below Near
		time.Sleep(5 * time.Millisecond)
		if got := r.store.used(l, "ann"); got != 403 {
			t.Errorf("the store counts %d, want an urgent amount told at once", got)
		}
		time.Sleep(time.Second)
		if got := r.store.used(l, "ann"); got < 402 || got > 403 {
			t.Errorf("the store counts %d", got)
		}
		if _, pushes := r.store.had(); pushes != 2 {
			t.Errorf("%d pushes, want 2", pushes)
		}
		r.nodes[0].AllowN("bob", l, 7)
		if err := n.Close(context.Background()); err != nil {
			t.Errorf("closing: %v", err)
		}
		if got := r.store.used(l, "bob"); got != 7 {
			t.Errorf("the store counts %d after Close, want 7", got)
		}
	})
}

// Near at twice the demand on three nodes: the store sees the documented share of takes,
// and no more is admitted than the documented bound.
func TestNearSparesTheStore(t *testing.T) {
	for _, a := range []stint.Algorithm{stint.FixedWindow, stint.SlidingLog} {
		for _, near := range []float64{0.5, 0.8} {
			t.Run(fmt.Sprint(a, near), func(t *testing.T) {
				withStore(t, 3, func(r *strictRig) {
					const limit = 3000
					l := stint.PerMinute(limit).WithName("api").WithMode(stint.Strict).WithAlgorithm(a).WithNear(near)
					time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute)))
					var admitted, asked int64
					rnd := rand.New(rand.NewPCG(1, 2))
					for range 2 * limit {
						d := r.nodes[rnd.IntN(3)].Allow("ann", l)
						if d.OK {
							admitted++
						}
						if d.Source == stint.SourceStrict {
							asked++
						}
						time.Sleep(10 * time.Millisecond * 9 / 10)
					}
					// 111 takes a second in all: what the others may owe is less than what they take
					// in the time that an urgent debt needs, which is some milliseconds.
					if over := admitted - limit; over < 0 || over > 2 {
						t.Errorf("%d admitted of %d", admitted, limit)
					}
					share := 1 - near/2
					if got := float64(asked) / (2 * limit); got > share+0.01 {
						t.Errorf("the store saw %.3f of the takes, want %.3f", got, share)
					}
					if _, got := r.store.had(); got > 3*60*11 {
						t.Errorf("%d pushes in a minute", got)
					}
				})
			})
		}
	}
}

// All nodes spend at the same instant: what the others have not told is the overshoot, and
// no more than Near on each.
func TestNearBurst(t *testing.T) {
	withStore(t, 3, func(r *strictRig) {
		l := stint.PerHour(100).WithName("api").WithMode(stint.Strict).WithNear(0.8)
		passed := int64(0)
		for range 3 {
			for _, n := range r.nodes {
				passed += nodetest.CountAllowed(n, "ann", l, 200)
			}
		}
		if passed < 100 || passed > 3*80+20 {
			t.Errorf("%d admitted, want at most Near on each node and the rest once", passed)
		}
		r.Sync()
		for _, n := range r.nodes {
			if d := n.Allow("ann", l); d.OK || d.Source != stint.SourceStrict {
				t.Errorf("got %+v once it is known", d)
			}
		}
		if got := r.store.used(l, "ann"); got != passed {
			t.Errorf("the store counts %d, want all %d", got, passed)
		}
	})
}

// Near goes on while the store is away, and falls back above it.
func TestNearWithoutTheStore(t *testing.T) {
	withStore(t, 1, func(r *strictRig) {
		n, l := r.nodes[0], stint.PerHour(100).WithName("api").WithMode(stint.Strict).WithNear(0.5)
		r.shut(stint.CauseRefused)
		for range 120 {
			n.Allow("ann", l)
		}
		s := n.Stats()
		if got := s.Limits[0]; got.AllowedBy != [4]int64{0, 50, 0, 50} || got.DeniedBy != [4]int64{0, 0, 0, 20} {
			t.Errorf("counted %+v", got)
		}
		if s.Strict.Owed != 100 || s.Strict.OwedKeys != 1 {
			t.Errorf("owed %d of %d keys, want all", s.Strict.Owed, s.Strict.OwedKeys)
		}
		r.openDoors()
		time.Sleep(time.Second)
		if got := r.store.used(l, "ann"); got != 100 {
			t.Errorf("the store counts %d, want 100", got)
		}
	})
}

// A key that is taken from all the time holds up the news of no other. *The store was told of it
// for as long as anything was owed, which was always, and only then of keys that had come since.*
func TestNearOfABusyKey(t *testing.T) {
	withStore(t, 1, func(r *strictRig) {
		n, l := r.nodes[0], stint.PerDay(1_000_000).WithName("api").WithMode(stint.Strict).WithNear(0.5).WithAlgorithm(stint.FixedWindow)
		r.doors[0].delay.Store(int64(time.Millisecond))
		for i := range 10_000 {
			if n.Allow("ann", l); i == 5000 {
				n.AllowN("bob", l, 7)
			}
			time.Sleep(200 * time.Microsecond)
		}
		if got := r.store.used(l, "bob"); got != 7 {
			t.Errorf("the store counts %d after a second, want 7", got)
		}
	})
}
