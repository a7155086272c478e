package strict_test

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// withFleet runs f with nodes that share a store and do not gossip.
func withFleet(t *testing.T, size int, f func(r *strictRig)) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		sr := &strictRig{Rig: r, store: newFakeStore()}
		for range size {
			conn := &storeConn{fakeStore: sr.store}
			sr.conns = append(sr.conns, conn)
			sr.nodes = append(sr.nodes, r.Open(stint.Config{MaxKeys: 1000, Strict: conn, SyncInterval: 2 * time.Second}))
		}
		f(sr)
	})
}

func leased(t testing.TB, text string) stint.Limit {
	l, err := stint.ParseLimit(text + " mode=strict near=0.8")
	if err != nil {
		t.Fatal(err)
	}
	return l.WithName("api")
}

func (r *strictRig) calls() (sum int64) {
	for _, c := range r.conns {
		sum += c.decideCalls()
	}
	return sum
}

// warm makes n hold a lease of ann, and returns how many events it has used.
func (r *strictRig) warm(n *stint.Node, l stint.Limit) (used int64) {
	for used < 200 || r.store.used(l, "ann") < used+20 {
		if d := n.Allow("ann", l); !d.OK || used > 1000 {
			r.Fatalf("no lease after %d takes: %+v", used, d)
		}
		used++
		synctest.Wait()
	}
	return used
}

// offer spreads takes of one event over the nodes, and returns how many were allowed in each second.
func (r *strictRig) offer(l stint.Limit, perSecond, seconds int, pick func() int) []int64 {
	time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
	allowed := make([]int64, seconds)
	for ms := range seconds * 1000 {
		for range (ms+1)*perSecond/1000 - ms*perSecond/1000 {
			if r.nodes[pick()].Allow("ann", l).OK {
				allowed[ms/1000]++
			}
		}
		time.Sleep(time.Millisecond)
	}
	return allowed
}

func sum(counts []int64) (total int64) {
	for _, n := range counts {
		total += n
	}
	return total
}

func TestFleetWithNearIsExact(t *testing.T) {
	for _, a := range nodetest.Algorithms {
		for _, events := range []int64{1000, 10} {
			t.Run(fmt.Sprint(a, "/", events), func(t *testing.T) {
				withFleet(t, 40, func(r *strictRig) {
					l, allowed := leased(t, fmt.Sprint(events, "/day algorithm=", a)), int64(0)
					for i := range 3000 {
						if r.nodes[i%40].Allow("ann", l).OK {
							allowed++
						}
						synctest.Wait()
					}
					if allowed != events {
						t.Errorf("%d allowed, want %d", allowed, events)
					}
				})
			})
		}
	}
}

func TestLeasesSpareTheStore(t *testing.T) {
	testkit.Long(t)
	const size, perSecond, seconds = 20, 10_000, 4
	for _, tc := range []struct {
		limit     string
		mostCalls float64 // per take
		denies    bool
	}{
		{"20000/s", 0.03, false}, {"20000/s algorithm=fixed-window", 0.03, false},
		{"20000/s algorithm=sliding-window", 0.03, false}, {"20000/s algorithm=sliding-log", 0.03, false},
		{"100/s", 0.05, true}, {"100/s algorithm=fixed-window", 0.05, true}, {"100/s algorithm=sliding-window", 0.05, true},
		{"100/s algorithm=sliding-log", 0.05, true}, {"100/s algorithm=leaky-bucket", 0.05, true}, {"100/day", 0.05, true},
	} {
		t.Run(tc.limit, func(t *testing.T) {
			withFleet(t, size, func(r *strictRig) {
				random := testkit.Rand(t)
				allowed := sum(r.offer(leased(t, tc.limit), perSecond, seconds, func() int { return random.IntN(size) }))
				if share := float64(r.calls()) / (perSecond * seconds); share > tc.mostCalls {
					t.Errorf("%.3f calls per take, want at most %v", share, tc.mostCalls)
				}
				if !tc.denies && allowed != perSecond*seconds {
					t.Errorf("%d of %d allowed", allowed, perSecond*seconds)
				}
			})
		})
	}
}

func TestLeasesUnderOverload(t *testing.T) {
	testkit.Long(t)
	const size, perSecond, seconds = 20, 3000, 5
	both := []bool{false, true}
	for i, a := range nodetest.Algorithms {
		for _, skewed := range testkit.Size([]bool{i%2 == 0}, both, both) {
			t.Run(fmt.Sprint(a, "/skewed=", skewed), func(t *testing.T) {
				withFleet(t, size, func(r *strictRig) {
					random := testkit.Rand(t)
					zipf := rand.NewZipf(random, 1.1, 1, size-1)
					pick := func() int { return random.IntN(size) }
					if skewed {
						pick = func() int { return int(zipf.Uint64()) }
					}
					l := leased(t, fmt.Sprint("1000/s algorithm=", a))
					got, want := r.offer(l, perSecond, seconds, pick), r.offer(l.WithName("central").WithNear(0), perSecond, seconds, pick)
					if sum(got) < sum(want)*98/100 || sum(got) > sum(want)+1 {
						t.Errorf("allowed %v, and %v without near", got, want)
					}
					for _, n := range got {
						if a == stint.FixedWindow && n > 1000 {
							t.Errorf("a window allowed %d", n)
						}
					}
				})
			})
		}
	}
}

// The budget of a lightly used sliding window is full long before the next window ends.
func TestLeaseLastsUntilItsSlidingWindowEnds(t *testing.T) {
	withFleet(t, 1, func(r *strictRig) {
		l := leased(t, "10000/min algorithm=sliding-window")
		end := time.Now().Truncate(time.Minute).Add(time.Minute)
		time.Sleep(time.Until(end) - time.Millisecond)
		nodetest.CountAllowed(r.nodes[0], "ann", l, 3) // the third take leases one event
		calls := r.calls()
		if r.nodes[0].Peek("ann", l); r.calls() != calls {
			t.Error("the lease has ended before its window")
		}
		time.Sleep(time.Until(end))
		if r.nodes[0].Peek("ann", l); r.calls() == calls {
			t.Error("the lease has outlived its window")
		}
	})
}

func TestUnusedLeasesGoBack(t *testing.T) {
	for _, a := range []stint.Algorithm{stint.TokenBucket, stint.FixedWindow, stint.SlidingWindow, stint.SlidingLog} {
		for name, end := range map[string]func(*stint.Node){
			"idle":  func(*stint.Node) { time.Sleep(1400 * time.Millisecond) },
			"close": func(n *stint.Node) { _ = n.Close(bg) },
		} {
			t.Run(fmt.Sprint(a, "/", name), func(t *testing.T) {
				withFleet(t, 1, func(r *strictRig) {
					l := leased(t, fmt.Sprint("10000/720h algorithm=", a))
					used := r.warm(r.nodes[0], l)
					if d := r.nodes[0].Peek("ann", l); d.Remaining != 10000-used {
						t.Errorf("got %+v, want the lease to count as remaining", d)
					}
					end(r.nodes[0])
					if got, stats := r.store.used(l, "ann"), r.nodes[0].Stats().Limits[0]; got != used || stats.Allowed != used {
						t.Errorf("the store counts %d and the node %d, want %d", got, stats.Allowed, used)
					}
				})
			})
		}
	}
}

func TestColdKeysAndSmallLimitsLeaseNothing(t *testing.T) {
	withFleet(t, 1, func(r *strictRig) {
		for i := int64(1); i <= 10; i++ {
			small, large := leased(t, "10/day").WithName("small"), leased(t, "10000/720h")
			if r.nodes[0].Allow("ann", small); r.store.used(small, "ann") != i {
				t.Fatalf("the store counts %d of 10 after %d takes", r.store.used(small, "ann"), i)
			}
			if r.nodes[0].Allow(fmt.Sprint(i), large); r.store.used(large, fmt.Sprint(i)) != 1 {
				t.Fatal("a key's first take has leased events")
			}
		}
	})
}

// A node's own operations apply at once, whatever it has leased.
func TestOperationsOnALeasedKey(t *testing.T) {
	const events = 10000
	for name, f := range map[string]func(n *stint.Node, l stint.Limit, used int64) (want int64, err error){
		"ban": func(n *stint.Node, l stint.Limit, _ int64) (int64, error) { return 0, n.Ban(bg, "ann", l, time.Hour) },
		"reset": func(n *stint.Node, l stint.Limit, _ int64) (int64, error) {
			_, err := n.Reset(bg, "ann", l)
			return events, err
		},
		"return": func(n *stint.Node, l stint.Limit, _ int64) (int64, error) {
			_, err := n.Return(bg, "ann", l, events)
			return events, err
		},
		"charge": func(n *stint.Node, l stint.Limit, used int64) (int64, error) {
			_, err := n.Charge(bg, "ann", l, events-used-3)
			return 3, err
		},
		"block": func(n *stint.Node, l stint.Limit, _ int64) (int64, error) {
			return 0, n.SetOverride(bg, "ann", l, stint.Blocked(), time.Time{})
		},
		"block temporarily": func(n *stint.Node, l stint.Limit, _ int64) (int64, error) {
			return 0, n.SetTemporaryOverride(bg, "ann", l, stint.Blocked(), time.Now().Add(time.Hour))
		},
		"lower": func(n *stint.Node, l stint.Limit, used int64) (int64, error) {
			l.Events = used + 2
			l.Burst = 0
			return 2, n.SetLimit(l)
		},
		"take the rest": func(n *stint.Node, l stint.Limit, used int64) (int64, error) {
			if d := n.AllowN("ann", l, events-used); !d.OK {
				return 0, fmt.Errorf("got %+v", d)
			}
			return 0, nil
		},
		"cancel": func(n *stint.Node, l stint.Limit, used int64) (int64, error) {
			r, err := n.Limiter(l).Reserve(bg, "ann", 2)
			if err == nil {
				r.Cancel()
			}
			return events - used, err
		},
		"denied TakeAll": func(n *stint.Node, l stint.Limit, used int64) (int64, error) {
			other := stint.PerDay(1).WithName("other").WithMode(stint.Strict)
			n.Allow("ann", other)
			_, err := n.TakeAll(bg, []stint.Take{{Limit: l, Key: "ann", N: 5}, {Limit: other, Key: "ann"}}, make([]stint.Decision, 2))
			return events - used, err
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 1, func(r *strictRig) {
				n, l := r.nodes[0], leased(t, "10000/day algorithm=fixed-window")
				limiter := n.Limiter(l)
				want, err := f(n, l, r.warm(n, l))
				if err != nil {
					t.Fatal(err)
				}
				var got int64
				for range events + 100 {
					if limiter.Allow("ann").OK {
						got++
					}
					synctest.Wait()
				}
				if got != want {
					t.Errorf("%d allowed afterwards, want %d", got, want)
				}
			})
		})
	}
}

func TestTakeAllLeases(t *testing.T) {
	withFleet(t, 2, func(r *strictRig) {
		user, site := leased(t, "3000/day algorithm=fixed-window"), leased(t, "9000/day").WithName("site")
		takes, allowed := []stint.Take{{Limit: user, Key: "ann"}, {Limit: site, Key: "all", N: 2}}, int64(0)
		for i := range 6000 {
			if ok, _ := r.nodes[i%2].TakeAll(bg, takes, make([]stint.Decision, 2)); ok {
				allowed++
			}
			synctest.Wait()
		}
		time.Sleep(1400 * time.Millisecond)
		if used := r.store.used(site, "all"); allowed != 3000 || used != 6000 || r.calls() > 1000 {
			t.Errorf("%d allowed, %d used of the other limit, %d calls", allowed, used, r.calls())
		}
	})
}

func TestChangesByAnotherInstanceApplyWithinASecond(t *testing.T) {
	withFleet(t, 2, func(r *strictRig) {
		a, b, l := r.nodes[0], r.nodes[1], leased(t, "10000/day algorithm=fixed-window")
		r.warm(a, l)
		if err := b.Ban(bg, "ann", l, time.Hour); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if d := a.Allow("ann", l); d.OK {
			t.Errorf("got %+v a second after a ban", d)
		}
		a.AllowN("bob", l, 9999)
		if a.AllowN("bob", l, 5).OK || a.AllowN("bob", l, 6).Source != stint.SourceShared || !a.Allow("bob", l).OK || a.Allow("bob", l).OK {
			t.Error("want a remembered denial that spares a smaller cost")
		}
		if _, err := b.Reset(bg, "bob", l); err != nil {
			t.Fatal(err)
		}
		time.Sleep(250 * time.Millisecond)
		if d := a.Allow("bob", l); !d.OK {
			t.Errorf("got %+v 250 ms after a reset", d)
		}
	})
}

func TestRememberedRetryAfterIsEnough(t *testing.T) {
	for _, a := range nodetest.Algorithms {
		withFleet(t, 1, func(r *strictRig) {
			n, l, random := r.nodes[0], leased(t, fmt.Sprint("50/s algorithm=", a)), testkit.Rand(t)
			for range 300 {
				n.AllowN("ann", l, 1+random.Int64N(5))
				cost := 1 + random.Int64N(9)
				if d := n.AllowN("ann", l, cost); !d.OK {
					time.Sleep(d.RetryAfter)
					if again := n.AllowN("ann", l, cost); !again.OK {
						t.Fatalf("%v: got %+v after waiting for %+v", a, again, d)
					}
				}
			}
		})
	}
}

func TestLargerCostGetsItsOwnRetryAfter(t *testing.T) {
	for _, a := range nodetest.Algorithms {
		withFleet(t, 1, func(r *strictRig) {
			n, l := r.nodes[0], leased(t, fmt.Sprint("100/h algorithm=", a))
			reference := l.WithName("reference")
			reference.Near = 0
			for range 50 {
				n.AllowN("ann", l, 2)
				n.AllowN("ann", reference, 2)
				time.Sleep(10 * time.Millisecond)
			}
			time.Sleep(2 * time.Second)
			for round := range 3 {
				for _, cost := range []int64{1, 5, 20} {
					got, want := n.AllowN("ann", l, cost), n.AllowN("ann", reference, cost)
					if got.OK || (got.RetryAfter-want.RetryAfter).Abs() > 100*time.Millisecond {
						t.Errorf("%v, cost %d: got %+v, want %+v", a, cost, got, want)
					}
					if round > 0 && got.Source != stint.SourceShared {
						t.Errorf("%v, cost %d: got %+v, want a remembered denial", a, cost, got)
					}
				}
			}
		})
	}
}

func TestLeasesDuringAnOutage(t *testing.T) {
	withFleet(t, 1, func(r *strictRig) {
		n, l := r.nodes[0], leased(t, "10000/day algorithm=fixed-window on_failure=closed")
		used := r.warm(n, l)
		paid := r.store.used(l, "ann")
		r.failStore(stint.CauseRefused)
		if got := nodetest.CountAllowed(n, "ann", l, 1000); got != paid-used {
			t.Errorf("%d allowed without the store, want the %d leased", got, paid-used)
		}
	})
}

// With a slow store, a busy key's takes neither wait for renewals nor call the store side by side.
func TestBusyLeaseIsRenewedInTime(t *testing.T) {
	withFleet(t, 1, func(r *strictRig) {
		r.conns[0].delay.Store(int64(20 * time.Millisecond))
		limiter := r.nodes[0].Limiter(leased(t, "1000000/day"))
		var takes sync.WaitGroup
		for i := range 4000 {
			takes.Go(func() {
				start := time.Now()
				if d := limiter.Allow("ann"); !d.OK || d.Source == stint.SourceFallback || i > 2000 && time.Since(start) > 0 {
					t.Errorf("take %d: got %+v after %v", i, d, time.Since(start))
				}
			})
			time.Sleep(time.Millisecond)
		}
		takes.Wait()
		if r.calls() > 200 {
			t.Errorf("%d calls for 4000 takes", r.calls())
		}
	})
}

func TestLeasedTakeDoesNotAllocate(t *testing.T) {
	withFleet(t, 1, func(r *strictRig) {
		l := leased(t, "1000000/day")
		r.warm(r.nodes[0], l)
		limiter := r.nodes[0].Limiter(l)
		if n := testing.AllocsPerRun(10, func() { limiter.Allow("ann") }); n != 0 {
			t.Errorf("%v allocations per take", n)
		}
	})
}
