package strict_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
)

// What was admitted without the store is told to it when it is back, to the event, by all
// nodes, and repeats are harmless.
func TestStrictOwedIsTold(t *testing.T) {
	eachAlgorithm(t, func(t *testing.T, l stint.Limit) {
		withStore(t, 3, func(r *strictRig) {
			r.nodes[0].AllowN("ann", l, 50)
			r.Sync()
			r.shut(stint.CauseRefused)
			var passed int64
			for _, n := range r.nodes {
				passed += r.fallback(n, l, 10)
				r.Sync()
			}
			if passed != 30 {
				t.Fatalf("%d admitted, want 30", passed)
			}
			if got := r.store.used(l, "ann"); got != 50 {
				t.Errorf("the store counts %d meanwhile", got)
			}
			r.openDoors()
			r.Eventually(2*time.Second, "all is told", func() bool { return r.store.used(l, "ann") >= 79 })
			r.Sync()
			if got := r.store.used(l, "ann"); got != 80 && got != 79 {
				t.Errorf("the store counts %d, want 80", got)
			}
			for _, n := range r.nodes {
				if d := n.AllowN("ann", l, 22); d.OK || d.Source != stint.SourceStrict {
					t.Errorf("got %+v, want a refusal by the store", d)
				}
			}
		})
	})
}

// Whatever becomes of the calls (done and not acknowledged, or hung), a take of unknown
// outcome counts at least once and at most twice.
func TestStrictUnknownOutcome(t *testing.T) {
	eachAlgorithm(t, func(t *testing.T, l stint.Limit) {
		withStore(t, 1, func(r *strictRig) {
			n, d := r.nodes[0], r.doors[0]
			d.blind.Store(true)
			d.well.Store(true) // it answers pings, so that takes are tried again and again
			const takes = 30
			for range takes {
				if d := n.Allow("ann", l); !d.OK || d.Source != stint.SourceFallback {
					t.Fatalf("got %+v", d)
				}
				time.Sleep(40 * time.Millisecond)
			}
			d.blind.Store(false)
			time.Sleep(2 * time.Second)
			asked, _ := r.store.had()
			if got := r.store.used(l, "ann"); got < takes-1 || got > takes+asked {
				t.Errorf("the store counts %d of %d takes, of which it was asked %d", got, takes, asked)
			}
			if got := n.Stats().Strict.Owed; got != 0 {
				t.Errorf("%d still owed", got)
			}
		})
	})
}

// Repeated pushes of one debt are taken in once, also if all of them arrive.
func TestStrictRepeatedPush(t *testing.T) {
	eachAlgorithm(t, func(t *testing.T, l stint.Limit) {
		withStore(t, 1, func(r *strictRig) {
			n, d := r.nodes[0], r.doors[0]
			d.shut(stint.CauseRefused)
			r.fallback(n, l, 40)
			d.blind.Store(true)
			d.open()
			time.Sleep(5 * time.Second) // pushed, not acknowledged, given up, probed, pushed again
			if _, pushes := r.store.had(); pushes < 5 {
				t.Fatalf("pushed %d times, want repeats", pushes)
			}
			r.fallback(n, l, 5)
			d.blind.Store(false)
			time.Sleep(time.Second)
			if got := r.store.used(l, "ann"); got < 44 || got > 50 {
				t.Errorf("the store counts %d, want 40, and 5 once or twice", got)
			}
		})
	})
}

// One node alone is cut off from the store while the others reach it: the cluster admits at
// most the limit and what that node admitted, and once it is back the store knows.
func TestStrictOneNodeCutOff(t *testing.T) {
	eachAlgorithm(t, func(t *testing.T, l stint.Limit) {
		withStore(t, 3, func(r *strictRig) {
			r.doors[2].shut(stint.CauseTimeout)
			passed, fell := int64(0), int64(0)
			var mu sync.Mutex
			var all sync.WaitGroup
			for _, n := range r.nodes {
				all.Go(func() {
					for range 100 {
						d := n.Allow("ann", l)
						mu.Lock()
						if d.OK {
							passed++
						}
						if d.OK && d.Source == stint.SourceFallback {
							fell++
						}
						mu.Unlock()
						time.Sleep(10 * time.Millisecond)
					}
				})
			}
			all.Wait()
			if passed > 100+fell || passed < 100 || fell == 0 {
				t.Errorf("%d admitted, %d of them by the node alone", passed, fell)
			}
			if fell > 60 {
				t.Errorf("the node alone admitted %d: it has not heard of the others", fell)
			}
			r.openDoors()
			time.Sleep(time.Second)
			if got := r.store.used(l, "ann"); got < min(passed, 200)-1 {
				t.Errorf("the store counts %d of %d", got, passed)
			}
			if d := r.nodes[2].Allow("ann", l); d.OK || d.Source != stint.SourceStrict {
				t.Errorf("got %+v", d)
			}
		})
	})
}

// A store that comes back empty starts from what the cluster knows; and much later from
// nothing, where nothing is.
func TestStrictEmptiedStore(t *testing.T) {
	eachAlgorithm(t, func(t *testing.T, l stint.Limit) {
		withStore(t, 3, func(r *strictRig) {
			r.nodes[0].AllowN("ann", l, 30)
			r.nodes[1].AllowN("bob", l, 60)
			r.Sync()
			r.shut(stint.CauseRefused)
			r.store.wipe()
			passed := r.fallback(r.nodes[2], l, 20)
			r.Sync()
			r.openDoors()
			r.Eventually(2*time.Second, "strict again", func() bool {
				for _, n := range r.nodes {
					if n.Stats().Strict.Away {
						return false
					}
				}
				return true
			})
			for i, n := range r.nodes { // the 20 may count twice, as seen by one node and as owed by another
				d := n.Allow("ann", l)
				if d.Source != stint.SourceStrict || d.Remaining < 29-int64(i) || d.Remaining > 50-int64(i) || passed != 20 {
					t.Errorf("%s: got %+v, want 50 of ann used before", n.Name(), d)
				}
			}
			// Nobody asked for bob meanwhile: also later, and by a node that only heard.
			time.Sleep(time.Minute)
			d := r.nodes[2].Allow("bob", l)
			want := int64(39)
			if l.Algorithm <= stint.LeakyBucket {
				want += 2
			}
			if d.Source != stint.SourceStrict || d.Remaining < want-1 || d.Remaining > want {
				t.Errorf("got %+v, want the cluster's count of bob, %d left", d, want)
			}
		})
	})
}

// Nodes do not tell a store what they have seen unless it may have lost that, lest a key that
// is full there again, or reset, be taken for one that was lost.
func TestStrictSeenIsForgotten(t *testing.T) {
	eachAlgorithm(t, func(t *testing.T, l stint.Limit) {
		l.Per = time.Second
		withStore(t, 1, func(r *strictRig) {
			r.shut(stint.CauseRefused)
			r.fallback(r.nodes[0], l, 10)
			r.openDoors()
			time.Sleep(4 * time.Second)
			r.nodes[0].AllowN("ann", l, 40)
			r.store.wipe() // unnoticed
			if d := r.nodes[0].Allow("ann", l); d.Remaining != 99 {
				t.Errorf("got %+v, want a node that noticed nothing to say nothing", d)
			}
		})
	})
}

// What is owed is bounded; what finds no room is counted.
func TestStrictOwedIsBounded(t *testing.T) {
	withStore(t, 1, func(r *strictRig) {
		n, l := r.nodes[0], stint.PerHour(1).WithName("api").WithMode(stint.Strict)
		near := l.WithName("near").WithNear(0.9).WithBurst(100)
		r.shut(stint.CauseRefused)
		name := strings.Repeat("k", 1<<20)
		for i := range 100 {
			n.Allow(name+string(rune('a'+i)), l)
		}
		s := n.Stats().Strict
		if s.OwedKeys < 50 || s.OwedKeys > 64 || s.Unpaid != 100-s.Owed {
			t.Errorf("got %d of %d keys owed, %d lost, want a bound of 64 MB", s.Owed, s.OwedKeys, s.Unpaid)
		}
		if d := n.Allow("ann", near); d.Source != stint.SourceFallback {
			t.Errorf("got %+v, want near to ask the store where nothing more may be owed", d)
		}
		r.openDoors()
		time.Sleep(time.Second)
		if s := n.Stats().Strict; s.Owed != 0 {
			t.Errorf("%d still owed", s.Owed)
		}
		if d := n.Allow("bob", near); d.Source != stint.SourceShared {
			t.Errorf("got %+v, want near again", d)
		}
	})
}

// Close says what the store was not told, and does not wait longer than it may.
func TestStrictCloseWithoutTheStore(t *testing.T) {
	withStore(t, 1, func(r *strictRig) {
		n, l := r.nodes[0], stint.PerHour(10).WithName("api").WithMode(stint.Strict)
		r.shut(stint.CauseTimeout)
		n.AllowN("ann", l, 3)
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		defer cancel()
		start := time.Now()
		err := n.Close(ctx)
		if err == nil || !strings.Contains(err.Error(), "not told of 3 events of 1 keys") || time.Since(start) > 3*time.Second {
			t.Errorf("got %v after %v", err, time.Since(start))
		}
		r.openDoors()
		if d := n.Allow("ann", l); !d.OK || d.Source != stint.SourceStrict {
			t.Errorf("after Close: got %+v, want decisions to go on", d)
		}
	})
}

// A limit that is not strict any more owes the store nothing. *What a call of unknown outcome had
// carried was owed for ever.*
func TestStrictNoMore(t *testing.T) {
	withStore(t, 1, func(r *strictRig) {
		n, l := r.nodes[0], stint.PerHour(100).WithName("api").WithMode(stint.Strict)
		r.shut(stint.CauseTimeout)
		for range 3 {
			n.Allow("ann", l)
		}
		if err := n.SetLimit(l.WithMode(stint.Shared)); err != nil {
			t.Fatal(err)
		}
		r.openDoors()
		time.Sleep(3 * time.Second)
		if s := n.Stats().Strict; s.Away || s.Owed != 0 {
			t.Errorf("got %+v, want nothing owed", s)
		}
	})
}

// A reset gives all back, also the window before and what the store has not been told of yet.
// *Where something was owed, the window before went on counting.*
func TestStrictResetOfWhatIsOwed(t *testing.T) {
	eachAlgorithm(t, func(t *testing.T, l stint.Limit) {
		withStore(t, 1, func(r *strictRig) {
			n, l := r.nodes[0], l.WithNear(0.9)
			n.AllowN("ann", l, 80)
			time.Sleep(time.Hour)
			n.Allow("ann", l)
			if _, err := n.Reset(context.Background(), "ann", l); err != nil {
				t.Fatal(err)
			}
			r.Sync()
			if got, d := r.store.used(l, "ann"), n.Peek("ann", l); got != 0 || d.Remaining != 100 {
				t.Errorf("the store counts %d, and the node says %+v", got, d)
			}
		})
	})
}

// That the store was away is noticed where nobody asks it, whatever the interval of gossip: it may
// have lost its data.
func TestStrictEmptiedUnasked(t *testing.T) {
	withStore(t, 1, func(r *strictRig) {
		n, l := r.nodes[0], stint.PerHour(100).WithName("api").WithMode(stint.Strict)
		n.AllowN("ann", l, 40)
		time.Sleep(2100 * time.Millisecond)
		r.shut(stint.CauseRefused)
		r.store.wipe()
		time.Sleep(600 * time.Millisecond)
		r.openDoors()
		if d := n.Allow("ann", l); d.Source != stint.SourceStrict || d.Remaining != 59 {
			t.Errorf("got %+v, want 40 used before", d)
		}
	}, func(cfg *stint.Config) { cfg.SyncInterval = 2 * time.Second })
}
