package authlimit_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/authlimit"
	"github.com/stint-go/stint/internal/testkit"
)

// A history is a list of attempts, which can overlap.
type history []step

type step struct {
	authlimit.Attempt
	at, hashTime time.Duration
	err          error
	unlock       bool // a call of Unlock in place of Check
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// randomHistory mixes guesses, repeats, right passwords, errors, stalls and unlocks. It is too short for any limit to refill.
func randomHistory(r *rand.Rand) (h history) {
	addresses, names, rightShare := 1+r.IntN(12), 1+r.IntN(3), pick(r, 0, 5, 30)
	unlockShare := pick(r, 0, 3, 3, 15)
	var at time.Duration
	for i := range testkit.Size(60, 150, 150) {
		at += pick(r, 0, 0, 0, time.Millisecond, 30*time.Millisecond, 600*time.Millisecond)
		s := step{at: at, hashTime: pick(r, 0, 50*time.Millisecond, 300*time.Millisecond)}
		s.Address, s.Name = fmt.Sprint("203.0.113.", r.IntN(addresses)), fmt.Sprint("user", r.IntN(names))
		s.Secret = pick(r, fmt.Sprint("guess", i), fmt.Sprint("guess", i), "old", "old", "older", "error")
		if r.IntN(100) < rightShare {
			s.Secret = "right"
		}
		if r.IntN(40) == 0 {
			s.hashTime = pick(r, 14*time.Second, 15500*time.Millisecond, 20*time.Second)
		}
		if r.IntN(100) < unlockShare { // it may give its address and name what a login does, and nobody else anything
			s.unlock, s.Secret, s.hashTime = true, "right", 0
		}
		h = append(h, s)
	}
	return h
}

// A tally is what an address, an account or a pair of them has learned.
type tally struct{ guesses, repeats, logins, unlocks, unknownGuesses int64 }

func (h history) tallies(keyOf func(authlimit.Attempt) string) map[string]tally {
	all, answered, known := map[string]tally{}, map[authlimit.Attempt]bool{}, map[string]bool{}
	for _, s := range h {
		known[pairOf(s.Attempt)] = known[pairOf(s.Attempt)] || s.err == nil
	}
	for _, s := range h {
		t := all[keyOf(s.Attempt)]
		switch {
		case s.unlock:
			t.unlocks++
		case s.err == nil:
			t.logins++
		case s.err != authlimit.ErrWrong:
		case answered[s.Attempt]:
			t.repeats++
		default:
			answered[s.Attempt] = true
			t.guesses++
			if !known[pairOf(s.Attempt)] {
				t.unknownGuesses++
			}
		}
		all[keyOf(s.Attempt)] = t
	}
	return all
}

func pairOf(a authlimit.Attempt) string { return a.Address + " " + a.Name }

func TestRandomHistories(t *testing.T) {
	for seed := range testkit.Seeds(t, testkit.Size(2, 12, 400)) {
		r := rand.New(rand.NewPCG(seed, 0))
		algorithm := pick(r, stint.TokenBucket, stint.TokenBucket, stint.SlidingLog, stint.FixedWindow, stint.SlidingWindow)
		perDay := func(choices ...int64) stint.Limit { return stint.PerDay(pick(r, choices...)).WithAlgorithm(algorithm) }
		o := authlimit.Options{Limit: perDay(1, 2, 5, 5), PerAddress: perDay(3, 8, 20), PerAccount: perDay(1, 6, 15), RememberFor: pick(r, 0, month, month)}
		h := randomHistory(r)
		run(t, authlimit.NewPasswords, o, func(f *fleet) {
			var all sync.WaitGroup
			for i := range h {
				s, guard := &h[i], f.guards[r.IntN(len(f.guards))]
				all.Go(func() {
					time.Sleep(s.at)
					if s.unlock {
						f.must(guard.Unlock(f.Context(), s.Attempt))
					} else {
						s.err = f.checkAt(guard, s.hashTime, s.Attempt)
					}
				})
			}
			all.Wait()
			h.check(f)
		}, layouts...)
	}
}

func (h history) check(f *fleet) {
	o := f.options
	pairs := h.tallies(pairOf)
	addresses := h.tallies(func(a authlimit.Attempt) string { return a.Address })
	accounts := h.tallies(func(a authlimit.Attempt) string { return a.Name })
	for key, t := range pairs {
		// Each login or unlock clears the failures, and an unlock the repeats too.
		// A repeat can exceed its budget of four only if it began before the
		// password was known as one, which needs a hold for a guess.
		perLogin := o.Limit.Events * (1 + t.logins + t.unlocks)
		if t.guesses > perLogin || t.repeats > 4*(1+t.unlocks)+min(t.guesses, 2)*(perLogin-1) {
			f.Errorf("%s got %+v under %v", key, t, o.Limit)
		}
	}
	for key, t := range addresses {
		if t.guesses > o.PerAddress.Events {
			f.Errorf("%s got %+v under %v", key, t, o.PerAddress)
		}
	}
	for key, t := range accounts {
		most := o.PerAccount.Events
		if o.RememberFor > 0 {
			most *= 2
		}
		if t.guesses > most || t.unknownGuesses > o.PerAccount.Events {
			f.Errorf("%s got %+v under %v", key, t, o.PerAccount)
		}
	}

	var lockouts int64
	for _, s := range h {
		denied, isDenied := errors.AsType[*authlimit.DeniedError](s.err)
		switch {
		case isDenied && denied.RetryAfter > time.Second:
			lockouts++
			earned := map[string]bool{
				"login":         pairs[pairOf(s.Attempt)].guesses >= o.Limit.Events,
				"login-address": addresses[s.Address].guesses >= o.PerAddress.Events,
				"login-account": accounts[s.Name].guesses >= o.PerAccount.Events,
				"login-reserve": accounts[s.Name].guesses >= 2*o.PerAccount.Events,
				"login-repeats": pairs[pairOf(s.Attempt)].repeats >= 4 && s.Secret != "right",
			}
			if !earned[denied.Limit] {
				f.Errorf("%+v was locked out by %s without enough failures, under %+v", s, denied.Limit, o)
			}
		case isDenied: // it has waited behind a stall
		case (s.hashTime > 15*time.Second) != errors.Is(s.err, context.DeadlineExceeded), s.err == nil && s.Secret != "right":
			f.Errorf("%+v returned %v", s, s.err)
		}
	}
	f.wantDenials(lockouts)
}
