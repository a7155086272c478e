package authlimit

import "github.com/stint-go/stint/internal/budget"

// An action is what an attempt does next. If its counters call for several, the first in this list applies.
type action int

const (
	deny  action = iota // the caller is locked out
	wait                // release all holds, and try again when other attempts have ended
	hold                // hold one failure, and decide again
	allow               // verify the secret
)

// A decision is an action, and the counter that calls for it. That is nil for allow.
type decision struct {
	action  action
	counter *counter
}

// decide returns the next action of an attempt that needs a hold in each of the counters. It denies before it
// waits or holds, so a locked-out caller costs neither time nor a key.
//
//	first      second     decision
//	Available  Exhausted  deny, by the second
//	Held       Busy       wait for the second
//	Held       Available  hold in the second
//	Held       Held       allow
func decide(counters ...*counter) decision {
	d := decision{action: allow}
	for _, c := range counters {
		a := actionFor(c.State)
		longerLockout := a == deny && d.action == deny && c.RetryAfter > d.counter.RetryAfter
		if a < d.action || longerLockout {
			d = decision{a, c}
		}
	}
	return d
}

func actionFor(s budget.State) action {
	switch s {
	case budget.Held:
		return allow
	case budget.Available:
		return hold
	case budget.Busy, budget.Unconfirmed:
		// A client sends the right password on eight connections. Five attempts hold the whole budget, but they
		// are about to succeed, so the other three must not be denied.
		return wait
	}
	return deny
}

// stops reports whether the attempt cannot go on for now.
func (d decision) stops() bool { return d.action == deny || d.action == wait }

// passwordFacts is all that decides an attempt with a password. Only repeated depends on the password.
type passwordFacts struct {
	pair, address, account, reserve, repeats counter

	known    bool // this address has logged in to this account before
	repeated bool // this password has failed at this address and name in the last hour
}

// decidePassword returns the next action of an attempt with a password.
func decidePassword(f *passwordFacts) decision {
	ceiling := accountOrReserve(f)
	d := decide(&f.pair, &f.address, ceiling)
	// A lockout ignores f.repeated. Otherwise a guesser who is locked out could still search for
	// the passwords that a neighbor has mistyped.
	if d.stops() || !f.repeated {
		return d
	}
	// A phone retries an old password every minute. If each retry counted as a guess, it would keep its owner
	// locked out. So a repeat is refunded in the other counters, and pays in one that denies no other password.
	// If it were free, anyone could make the service compute slow hashes without limit.
	return decide(&f.pair, &f.address, ceiling, &f.repeats)
}

// accountOrReserve returns the counter that limits the guesses at an account from all addresses.
func accountOrReserve(f *passwordFacts) *counter {
	switch {
	case !f.known || !decide(&f.account).stops():
		return &f.account
	case f.account.State == budget.Blocked: // an operator who bans an account means every address
		return &f.account
	case f.reserve.State.Final() && !f.account.State.Final(): // only the account is worth waiting for
		return &f.account
	}
	// 200 addresses keep guessing, and take every event that the account regains. Its owner, at home, must still
	// get in. The reserve has a limit too, because someone who once had the password can have made any
	// number of addresses known.
	return &f.reserve
}
