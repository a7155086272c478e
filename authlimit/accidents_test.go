package authlimit_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/authlimit"
	"github.com/stint-go/stint/internal/testkit"
)

// These tests are about valid callers.

func TestParallelRightPasswords(t *testing.T) {
	for _, tt := range []struct {
		n        int
		limit    int64
		hashTime time.Duration
	}{{testkit.Size(40, 200, 200), 5, 100 * time.Millisecond}, {testkit.Size(40, 60, 60), 5, 2 * time.Second}, {20, 1, 250 * time.Millisecond}, {60, 5, 0}} {
		t.Run(fmt.Sprintf("%d under %d per hour with a hash of %v", tt.n, tt.limit, tt.hashTime), func(t *testing.T) {
			run(t, authlimit.NewPasswords, authlimit.Options{Limit: stint.PerHour(tt.limit)}, func(f *fleet) {
				f.hashTime = tt.hashTime
				f.atOnce(tt.n, home, "ann", "right", tt.n, nil)
				f.wantDenials(0)
			}, sampledLayouts()...)
		})
	}
}

// Without gossip, only Redis can tell a replica that another one's attempts are in the way.
func TestWaitsForAnotherReplica(t *testing.T) {
	run(t, authlimit.NewPasswords, authlimit.Options{Limit: stint.PerHour(1)}, func(f *fleet) {
		f.hashTime = 2 * time.Second
		f.atOnce(2, home, "ann", "right", 2, nil)
	}, redisAlone)
}

// Each connection stays with one replica, and sends its next request at once. The replica that owns the key sees
// a free event first, and must not starve the others.
func TestBusyConnections(t *testing.T) {
	for _, hashTime := range []time.Duration{2 * time.Second, 500 * time.Millisecond}[:testkit.Size(1, 2, 2)] {
		run(t, authlimit.NewPasswords, authlimit.Options{}, func(f *fleet) {
			connections, end := 30, time.Now().Add(12*time.Second)
			passed := inParallel(connections, nil, func(int) (err error) {
				for guard := f.next(); err == nil && time.Now().Before(end); {
					err = f.checkAt(guard, hashTime, authlimit.Attempt{Address: home, Name: "ann", Secret: "right"})
				}
				return err
			})
			if passed != connections {
				f.Errorf("with a hash of %v, %d of %d connections had no error", hashTime, passed, connections)
			}
			f.wantDenials(0)
		}, sampledLayouts()...)
	}
}

func TestOldPassword(t *testing.T) {
	run(t, authlimit.NewPasswords, authlimit.Options{}, func(f *fleet) {
		f.hashTime = 0 // faster than replication
		f.inTurn(30, home, "ann", "old", 5, authlimit.ErrWrong)
		f.wantDenied("login-repeats", home, "ann", "old")
		f.inTurn(3, home, "ann", "typo#", 3, authlimit.ErrWrong)
		f.wantLogin(home, "ann")

		f.hashTime = 100 * time.Millisecond
		verified := inParallel(40, authlimit.ErrWrong, func(int) error { return f.check(home, "bob", "old") })
		if verified < 5 || verified > 9 { // up to five run before the first is known to be wrong
			f.Errorf("%d parallel repeats were verified, want 5 to 9", verified)
		}
		f.inTurn(3, home, "bob", "typo#", 3, authlimit.ErrWrong)
		f.wantLogin(home, "bob")
	}, append(sampledLayouts(), testkit.Size(redisAlone, tenNodes, tenNodes))...)
}

func TestOldPasswordForHours(t *testing.T) {
	run(t, authlimit.NewPasswords, authlimit.Options{}, func(f *fleet) {
		verified := 0
		for range 4 {
			for range 60 {
				verified += inParallel(8, authlimit.ErrWrong, func(int) error { return f.check(home, "ann", "old") })
				time.Sleep(time.Minute)
			}
			f.wantLogin(home, "ann")
		}
		if most := 4*(1+5) + 9; verified > most {
			f.Errorf("%d retries were verified in four hours, want at most %d", verified, most)
		}
	}, oneNode)
}

func TestOldPasswordUnderASlowLimit(t *testing.T) {
	run(t, authlimit.NewPasswords, authlimit.Options{Limit: stint.PerDay(3)}, func(f *fleet) {
		for range 48 {
			f.check(home, "ann", "old")
			time.Sleep(15 * time.Minute)
		}
		f.wantLogin(home, "ann")
	}, oneNode)
}

func TestRepeatIsDeniedForAnHourAtMost(t *testing.T) {
	run(t, authlimit.NewPasswords, authlimit.Options{Limit: stint.PerMinute(20)}, func(f *fleet) {
		f.atOnce(20, home, "ann", "new", 20, authlimit.ErrWrong)
		f.right = "new"
		denied, ok := errors.AsType[*authlimit.DeniedError](f.check(home, "ann", "new"))
		if !ok || denied.RetryAfter > time.Hour {
			f.Fatalf("got %#v, want a wait of at most an hour", denied)
		}
		time.Sleep(denied.RetryAfter)
		f.wantLogin(home, "ann")
	}, oneNode)
}

func TestWrongPasswordBecomesRight(t *testing.T) {
	run(t, authlimit.NewPasswords, authlimit.Options{}, func(f *fleet) {
		f.inTurn(4, home, "ann", "new", 4, authlimit.ErrWrong)
		f.right, f.hashTime = "new", time.Second
		f.atOnce(20, home, "ann", "new", 20, nil)
	}, sampledLayouts()...)
}

func TestRightPasswordClearsTypos(t *testing.T) {
	run(t, authlimit.NewPasswords, authlimit.Options{}, func(f *fleet) {
		f.hashTime = 0
		for round := range 6 {
			f.inTurn(4, home, "ann", fmt.Sprint("typo#-", round), 4, authlimit.ErrWrong)
			f.wantLogin(home, "ann")
		}
	}, sampledLayouts()...)
}

func TestOwnerReturnsDuringAnAttack(t *testing.T) {
	run(t, authlimit.NewPasswords, remembering, func(f *fleet) {
		f.wantLogin(home, "ann")
		f.wantLogin("no address", "ann")
		f.wantLogin("203.0.113.1", "bob")
		var attack sync.WaitGroup
		attack.Go(func() { f.atOnce(200, "203.0.113.#", "ann", "guess#", 100, authlimit.ErrWrong) })
		f.atOnce(10, home, "ann", "right", 10, nil)
		attack.Wait()
		f.inTurn(10, home, "ann", "right", 10, nil)
		f.wantDenied("login-account", "203.0.113.1", "ann", "right")
		f.wantDenied("login-account", "no address", "ann", "right")

		f.must(f.limiter("login-account").Ban(f.Context(), "ann", time.Hour))
		f.Sync()
		f.wantDenied("login-account", home, "ann", "right")
	}, sampledLayouts()...)
}

func TestKnownAddressExpires(t *testing.T) {
	for rememberFor, passes := range map[time.Duration][]int{month: {1, 1, 1, 0}, 0: {0, 0, 0, 0}} {
		run(t, authlimit.NewPasswords, authlimit.Options{PerAccount: stint.PerHour(2), RememberFor: rememberFor}, func(f *fleet) {
			f.wantLogin(home, "ann")
			for i, days := range []time.Duration{7, 22, 29, 31} {
				time.Sleep(days * 24 * time.Hour)
				f.atOnce(5, "203.0.113.#", "ann", "guess#", 2, authlimit.ErrWrong)
				f.inTurn(1, home, "ann", "right", passes[i], nil)
			}
		}, oneNode)
	}
}

func TestStallCountsNothing(t *testing.T) {
	run(t, authlimit.NewPasswords, authlimit.Options{}, func(f *fleet) {
		f.hashTime = 14 * time.Second
		f.atOnce(8, home, "ann", "right", 5, nil) // three give up waiting
		f.hashTime = 20 * time.Second
		f.atOnce(5, home, "ann", "right", 5, context.DeadlineExceeded)
		f.hashTime = 0
		f.atOnce(20, home, "ann", "error", 20, errDown)
		f.wantDenials(0)
		f.atOnce(9, home, "ann", "guess#", 5, authlimit.ErrWrong)
	}, sampledLayouts()...)
}

func TestCrashDuringLogins(t *testing.T) {
	for victim := range 3 { // one of them owns the key
		run(t, authlimit.NewPasswords, authlimit.Options{}, func(f *fleet) {
			guard, testEnded := f.guards[victim], make(chan struct{})
			var interrupted sync.WaitGroup
			defer interrupted.Wait()
			defer close(testEnded)
			for range 5 {
				interrupted.Go(func() {
					guard.Check(f.Context(), authlimit.Attempt{Address: home, Name: "ann", Secret: "right"}, func(context.Context) (bool, error) {
						<-testEnded
						return true, nil
					})
				})
			}
			f.Sync()
			f.Kill(victim, f.Nodes[victim])
			f.guards = append(f.guards[:victim], f.guards[victim+1:]...)
			crashed := time.Now()
			denied, ok := errors.AsType[*authlimit.DeniedError](f.check(home, "ann", "right"))
			if !ok || denied.RetryAfter != time.Second {
				f.Fatalf("the first attempt got %#v, want a wait of one second", denied)
			}
			time.Sleep(denied.RetryAfter)
			f.atOnce(10, home, "ann", "right", 10, nil)
			if took := time.Since(crashed); took > 20*time.Second {
				f.Errorf("logins passed %v after the crash, want at most 20s", took)
			}
			f.wantDenials(0)
		}, sampledLayouts()...)
	}
}

func TestDeployKeepsEverything(t *testing.T) {
	o := authlimit.Options{PerAccount: stint.PerHour(20), RememberFor: month}
	run(t, authlimit.NewPasswords, o, func(f *fleet) {
		f.wantLogin(home, "ann")
		f.inTurn(6, home, "ann", "old", 5, authlimit.ErrWrong)
		f.atOnce(30, "203.0.113.#", "ann", "guess", 19, authlimit.ErrWrong)
		var deployed atomic.Bool
		var traffic sync.WaitGroup
		traffic.Go(func() {
			for !deployed.Load() {
				f.atOnce(8, home, "ann", "right", 8, nil)
				f.wantDenied("login-repeats", home, "ann", "old")
				f.wantDenied("login-account", "198.51.100.1", "ann", "right")
			}
		})
		f.deploy()
		deployed.Store(true)
		traffic.Wait()
		f.wantLogin(home, "ann")
	}, sampledLayouts()...)
}

func TestRedisOutage(t *testing.T) {
	run(t, authlimit.NewPasswords, remembering, func(f *fleet) {
		f.inTurn(5, home, "bob", "guess#", 5, authlimit.ErrWrong)
		f.redis.down.Store(true)
		f.atOnce(30, home, "ann", "right", 30, nil)
		f.wantDenied("login", home, "bob", "right")
		f.inTurn(9, home, "cy", "guess#", 5, authlimit.ErrWrong)
		f.redis.down.Store(false)
		time.Sleep(10 * time.Second)
		f.wantLogin(home, "ann")
		f.wantDenied("login", home, "cy", "right")
	}, strictMode)

	run(t, authlimit.NewPasswords, authlimit.Options{Limit: stint.Limit{OnFailure: stint.FailClosed}}, func(f *fleet) {
		f.redis.down.Store(true)
		f.inTurn(3, home, "ann", "right", 0, nil)
		f.wantDenials(3)

		attempt := authlimit.Attempt{Address: home, Name: "ann", Secret: "right"}
		err := f.next().Check(f.Context(), attempt, func(context.Context) (bool, error) { return true, nil })
		if denied, ok := errors.AsType[*authlimit.DeniedError](err); !ok || !strings.Contains(denied.Error(), "temporarily unavailable") {
			f.Errorf("got %v, want a denial that does not blame the user", err)
		}
	}, redisAlone)
}

func TestWaitEndsWithItsContext(t *testing.T) {
	run(t, authlimit.NewPasswords, authlimit.Options{}, func(f *fleet) {
		ctx, cancel := context.WithTimeout(f.Context(), time.Second)
		defer cancel()
		left := inParallel(20, context.DeadlineExceeded, func(int) error {
			return f.next().Check(ctx, authlimit.Attempt{Address: home, Name: "ann", Secret: "right"}, func(context.Context) (bool, error) {
				time.Sleep(2 * time.Second)
				return true, nil
			})
		})
		if left != 15 {
			f.Errorf("%d attempts ended with their context, want 15", left)
		}
		f.atOnce(9, home, "ann", "guess#", 5, authlimit.ErrWrong)
	}, owner)
}
