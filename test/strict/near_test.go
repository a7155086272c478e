package strict_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// Takes below Near are decided in memory. Above it the store decides, and includes the
// earlier takes.
func TestNear(t *testing.T) {
	eachAlgorithm(t, func(t *testing.T, l stint.Limit) {
		l = l.WithNear(0.8)
		withMember(t, func(r *strictRig) {
			n := r.nodes[0]
			for i := range 80 {
				if d := n.Allow("ann", l); !d.OK || d.Source != stint.SourceShared || d.Remaining != int64(99-i) {
					t.Fatalf("take %d: got %+v", i, d)
				}
			}
			synctest.Wait() // a request omits pending writes that are queued behind a flush in flight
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
			if got := s.Limits[0]; got.AllowedBy != [4]int64{0, 80, 20, 0} || got.DeniedBy != [4]int64{0, 9, 22, 0} {
				t.Errorf("counted %+v", got)
			}
			if r.store.used(l, "ann") != 100 || s.Strict.Owed != 0 {
				t.Errorf("the store counts %d with %d pending, want 100 and 0", r.store.used(l, "ann"), s.Strict.Owed)
			}
		})
	})
}

// Takes decided in memory are flushed to the store in the background, exactly once.
func TestNearIsFlushed(t *testing.T) {
	withMember(t, func(r *strictRig) {
		n, l := r.nodes[0], stint.PerHour(1000).WithName("api").WithMode(stint.Strict).WithNear(0.5)
		n.AllowN("ann", l, 3)
		if got := r.store.used(l, "ann"); got != 0 {
			t.Errorf("%d flushed immediately, want 0", got)
		}
		r.Sync()
		if got := r.store.used(l, "ann"); got != 3 {
			t.Errorf("the store counts %d after an interval, want 3", got)
		}
		n.AllowN("ann", l, 400) // half of what was left below Near
		time.Sleep(5 * time.Millisecond)
		if got := r.store.used(l, "ann"); got != 403 {
			t.Errorf("the store counts %d, want 403 after an urgent flush", got)
		}
		time.Sleep(time.Second)
		if got := r.store.used(l, "ann"); got < 402 || got > 403 {
			t.Errorf("the store counts %d", got)
		}
		if _, flushes := r.store.requests(); flushes != 2 {
			t.Errorf("%d flushes, want 2", flushes)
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

// With demand at twice the limit on three nodes, store traffic and overshoot stay within the
// documented bounds.
func TestNearSparesTheStore(t *testing.T) {
	testkit.Long(t)
	nears := []float64{0.5, 0.8}
	for i, a := range []stint.Algorithm{stint.FixedWindow, stint.SlidingLog} {
		for _, near := range testkit.Size(nears[i:i+1], nears, nears) {
			t.Run(fmt.Sprint(a, near), func(t *testing.T) {
				withStore(t, 3, func(r *strictRig) {
					const limit = 3000
					l := stint.PerMinute(limit).WithName("api").WithMode(stint.Strict).WithAlgorithm(a).WithNear(near)
					time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute)))
					var allowed, asked int64
					rnd := testkit.Rand(t)
					for range 2 * limit {
						d := r.nodes[rnd.IntN(3)].Allow("ann", l)
						if d.OK {
							allowed++
						}
						if d.Source == stint.SourceStrict {
							asked++
						}
						time.Sleep(10 * time.Millisecond * 9 / 10)
					}
					// At 111 takes per second, peers accumulate little in the few milliseconds that an urgent
					// flush needs.
					if over := allowed - limit; over < 0 || over > 2 {
						t.Errorf("%d allowed of %d", allowed, limit)
					}
					share := 1 - near/2
					if got := float64(asked) / (2 * limit); got > share+0.01 {
						t.Errorf("the store saw %.3f of the takes, want %.3f", got, share)
					}
					if _, got := r.store.requests(); got > 3*60*11 {
						t.Errorf("%d flushes in a minute", got)
					}
				})
			})
		}
	}
}

// In a simultaneous burst, the overshoot is the unflushed usage: at most Near per node.
func TestNearBurst(t *testing.T) {
	withStore(t, 3, func(r *strictRig) {
		l := stint.PerHour(100).WithName("api").WithMode(stint.Strict).WithNear(0.8)
		allowed := int64(0)
		for range 3 {
			for _, n := range r.nodes {
				allowed += nodetest.CountAllowed(n, "ann", l, 200)
			}
		}
		if allowed < 100 || allowed > 3*80+20 {
			t.Errorf("%d allowed, want at most Near on each node and the rest once", allowed)
		}
		r.Sync()
		time.Sleep(250 * time.Millisecond) // the nodes remember their denials
		for _, n := range r.nodes {
			if d := n.Allow("ann", l); d.OK || d.Source != stint.SourceStrict {
				t.Errorf("got %+v after the flush, want a strict denial", d)
			}
		}
		if got := r.store.used(l, "ann"); got != allowed {
			t.Errorf("the store counts %d, want all %d", got, allowed)
		}
	})
}

// While the store is down, takes below Near are unaffected and those above it fall back.
func TestNearWithoutTheStore(t *testing.T) {
	withMember(t, func(r *strictRig) {
		n, l := r.nodes[0], stint.PerHour(100).WithName("api").WithMode(stint.Strict).WithNear(0.5)
		r.failStore(stint.CauseRefused)
		for range 120 {
			n.Allow("ann", l)
		}
		s := n.Stats()
		if got := s.Limits[0]; got.AllowedBy != [4]int64{0, 50, 0, 50} || got.DeniedBy != [4]int64{0, 0, 0, 20} {
			t.Errorf("counted %+v", got)
		}
		if s.Strict.Owed != 100 || s.Strict.OwedKeys != 1 {
			t.Errorf("%d events pending for %d keys, want 100 for 1", s.Strict.Owed, s.Strict.OwedKeys)
		}
		r.restoreStore()
		time.Sleep(time.Second)
		if got := r.store.used(l, "ann"); got != 100 {
			t.Errorf("the store counts %d, want 100", got)
		}
	})
}

// A key that always has pending writes does not starve the flushes of other keys.
func TestNearOfABusyKey(t *testing.T) {
	withMember(t, func(r *strictRig) {
		n, l := r.nodes[0], stint.PerDay(1_000_000).WithName("api").WithMode(stint.Strict).WithNear(0.5).WithAlgorithm(stint.FixedWindow)
		r.conns[0].delay.Store(int64(time.Millisecond))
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
