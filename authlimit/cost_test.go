package authlimit_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/authlimit"
)

func TestLockoutIsCheap(t *testing.T) {
	o := authlimit.Options{PerAddress: stint.PerHour(10), PerAccount: stint.PerHour(10), RememberFor: month}
	for _, tt := range []struct {
		limit, address, name, secret string
		allowed                      int
	}{
		{"login", home, "ann", "guess#", 5},
		{"login-address", home, "user#", "guess", 10},
		{"login-account", "203.0.113.#", "ann", "guess", 10},
		{"login-repeats", home, "ann", "old", 5},
	} {
		t.Run(tt.limit, func(t *testing.T) {
			run(t, authlimit.NewPasswords, o, func(f *fleet) {
				f.inTurn(tt.allowed, tt.address, tt.name, tt.secret, tt.allowed, authlimit.ErrWrong)
				time.Sleep(time.Second)
				const n = 60
				before, start := f.totals(), time.Now()
				f.inTurn(n, tt.address, tt.name, tt.secret, 0, authlimit.ErrWrong)
				after := f.totals()
				requests := after.forwarded - before.forwarded
				f.Logf("%.2f requests per attempt", float64(requests)/n)
				const roundTrip = 2 * time.Millisecond
				if took := time.Since(start); requests > n || took > time.Duration(requests)*roundTrip {
					f.Errorf("%d attempts made %d requests and took %v, want at most one each, and no other wait", n, requests, took)
				}
				if after.keys > before.keys || after.allowed != before.allowed || after.denied != n {
					f.Errorf("the totals went from %+v to %+v, want no new key or hold, and %d denials", before, after, n)
				}
				if top := f.Nodes[0].TopDenied(1); len(top) == 0 || top[0].Limit != tt.limit {
					f.Errorf("the most denied key is %+v, want one of %s", top, tt.limit)
				}
			}, sampledLayouts()...)
		})
	}
}

func TestRequestsForARightPassword(t *testing.T) {
	const n = 72
	for name, logins := range map[string]func(*fleet){
		"first logins": func(f *fleet) { f.atOnce(n, "2001:db8:#::", "user#", "right", n, nil) },
		"one client":   func(f *fleet) { f.inTurn(n, home, "ann", "right", n, nil) },
		"eight connections": func(f *fleet) {
			inParallel(8, nil, func(i int) error { f.inTurn((n+i)/8, home, "ann", "right", (n+i)/8, nil); return nil })
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, authlimit.NewPasswords, remembering, func(f *fleet) {
				f.hashTime = 50 * time.Millisecond
				logins(f)
				average := float64(f.totals().forwarded) / n
				f.Logf("%.2f requests per login", average)
				if average > 4 {
					f.Errorf("a login makes %.2f requests to owners, want at most 4", average)
				}
			}, owner)
		})
	}
}

func TestRedisCallsForARightPassword(t *testing.T) {
	for o, want := range map[authlimit.Options]int64{{}: 10, remembering: 11} {
		run(t, authlimit.NewPasswords, o, func(f *fleet) {
			f.hashTime = 0 // so that no background call falls into the count
			f.inTurn(3, home, "ann", "right", 3, nil)
			time.Sleep(time.Second)
			before := f.redis.calls.Load()
			f.wantLogin(home, "ann")
			if got := f.redis.calls.Load() - before; got != want {
				f.Errorf("a login makes %d calls to Redis, want %d", got, want)
			}
		}, redisAlone, strictMode)
	}
}
