package strict_test

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
)

// eachTakePath runs f on a fresh node for AllowN and for TakeAll, which must agree.
func eachTakePath(t *testing.T, l stint.Limit, f func(t *testing.T, r *strictRig, take func(n int64) stint.Decision)) {
	withNode := func(t *testing.T, f func(*strictRig)) { withStore(t, 1, f) }
	if l.Near > 0 {
		withNode = withMember
	}
	t.Run("AllowN", func(t *testing.T) {
		withNode(t, func(r *strictRig) {
			f(t, r, func(n int64) stint.Decision { return r.nodes[0].AllowN("ann", l, n) })
		})
	})
	t.Run("TakeAll", func(t *testing.T) {
		withNode(t, func(r *strictRig) {
			f(t, r, func(n int64) stint.Decision {
				var into [1]stint.Decision
				ok, err := r.nodes[0].TakeAll(r.Context(), []stint.Take{{Limit: l, Key: "ann", N: n}}, into[:])
				if err != nil || ok != into[0].OK {
					t.Errorf("TakeAll returned %v, %v with %+v", ok, err, into[0])
				}
				return into[0]
			})
		})
	})
}

func eachFailurePolicy(t *testing.T, f func(t *testing.T, l stint.Limit)) {
	l := stint.PerDay(10).WithName("api").WithAlgorithm(stint.FixedWindow).WithMode(stint.Strict)
	for _, policy := range []stint.Failure{stint.FailPeers, stint.FailLocal, stint.FailOpen, stint.FailClosed} {
		t.Run(policy.String(), func(t *testing.T) { f(t, l.WithOnFailure(policy)) })
	}
}

func TestFallbackExpiresHolds(t *testing.T) {
	eachFailurePolicy(t, func(t *testing.T, l stint.Limit) {
		eachTakePath(t, l, func(t *testing.T, r *strictRig, take func(int64) stint.Decision) {
			if h, err := r.nodes[0].Hold(r.Context(), "ann", l, 10, time.Second); err != nil || !h.OK {
				r.Fatalf("Hold returned %+v, %v", h, err)
			}
			time.Sleep(3 * time.Second)
			r.failStore(stint.CauseRefused)
			want := l.OnFailure != stint.FailClosed
			if d := take(10); d.OK != want || d.Source != stint.SourceFallback {
				t.Errorf("got %+v, want a fallback decision with OK = %v", d, want)
			}
		})
	})
}

func TestFallbackEnforcesBans(t *testing.T) {
	eachFailurePolicy(t, func(t *testing.T, l stint.Limit) {
		eachTakePath(t, l, func(t *testing.T, r *strictRig, take func(int64) stint.Decision) {
			n := r.nodes[0]
			if err := n.Ban(r.Context(), "ann", l, time.Hour); err != nil {
				r.Fatal(err)
			}
			r.failStore(stint.CauseRefused)
			time.Sleep(3 * time.Second)
			if !n.Stats().Strict.Away {
				r.Fatal("the circuit breaker is still closed")
			}
			if d := take(1); d.OK {
				t.Errorf("a banned key was allowed: %+v", d)
			}
			if got := n.Stats().Limits[0].Denied; got != 1 {
				t.Errorf("Denied = %d, want 1", got)
			}
		})
	})
}

func TestFallbackCountsDenials(t *testing.T) {
	eachFailurePolicy(t, func(t *testing.T, l stint.Limit) {
		eachTakePath(t, l, func(t *testing.T, r *strictRig, take func(int64) stint.Decision) {
			r.failStore(stint.CauseRefused)
			if d := take(11); d.OK || d.RetryAfter != stint.Never {
				t.Errorf("got %+v for more than the limit's capacity", d)
			}
			if s := r.nodes[0].Stats().Limits[0]; s.Denied != 11 || s.DeniedBy != [4]int64{stint.SourceFallback: 11} {
				t.Errorf("Denied = %d, DeniedBy = %v, want 11 fallback denials", s.Denied, s.DeniedBy)
			}
		})
	})
}

func TestNearAppliesToEveryTakePath(t *testing.T) {
	eachAlgorithm(t, func(t *testing.T, l stint.Limit) {
		eachTakePath(t, l.WithNear(0.8), func(t *testing.T, r *strictRig, take func(int64) stint.Decision) {
			if d := take(80); !d.OK || d.Source != stint.SourceShared || d.Remaining != 20 {
				t.Errorf("at the threshold: got %+v, want a decision in memory", d)
			}
			if d := take(1); !d.OK || d.Source != stint.SourceStrict || d.Remaining != 19 {
				t.Errorf("above the threshold: got %+v, want the store to count 81", d)
			}
		})
	})
}

// Concurrent calls must not pass the threshold in memory, and takes of one key add up.
func TestNearTakeAllStopsAtThreshold(t *testing.T) {
	withMember(t, func(r *strictRig) {
		n, shared := r.nodes[0], stint.PerDay(1000).WithAlgorithm(stint.FixedWindow)
		l := shared.WithName("api").WithMode(stint.Strict).WithNear(0.1)
		takes := []stint.Take{{Limit: l, Key: "ann"}, {Limit: shared, Key: "ann"}, {Limit: l, Key: "ann", N: 2}}
		var callers sync.WaitGroup
		for range 100 {
			callers.Go(func() {
				if ok, err := n.TakeAll(r.Context(), takes, make([]stint.Decision, 3)); !ok || err != nil {
					t.Errorf("TakeAll returned %v, %v", ok, err)
				}
			})
		}
		callers.Wait()
		time.Sleep(time.Second)
		if got := 300 - n.Stats().Limits[1].AllowedBy[stint.SourceStrict]; got == 0 || got > 100 {
			t.Errorf("%d events were allowed in memory, want 1 to 100", got)
		}
		if got := n.Stats().Limits[1].Allowed; got != 300 {
			t.Errorf("Allowed = %d, want 300", got)
		}
		if used, left := r.store.used(l, "ann"), n.Peek("ann", shared).Remaining; used != 300 || left != 900 {
			t.Errorf("the store counts %d and the shared limit has %d left, want 300 and 900", used, left)
		}
	})
}

// on_failure=local needs a second slot in MaxLimits. Without it, nothing may be defined.
func TestFailLocalBeyondMaxLimits(t *testing.T) {
	withStore(t, 1, func(r *strictRig) {
		n := r.nodes[0]
		l := stint.PerDay(10).WithName("api").WithMode(stint.Strict).WithOnFailure(stint.FailLocal)
		if err := n.SetLimit(l); !errors.Is(err, stint.ErrTooManyLimits) {
			t.Errorf("got %v, want ErrTooManyLimits", err)
		}
		if got := n.Limits(); len(got) != 0 {
			t.Errorf("active limits: %v, want none", got)
		}
	}, func(cfg *stint.Config) { cfg.MaxLimits = 1 })
}
