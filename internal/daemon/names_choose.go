package daemon

import (
	"slices"

	"github.com/stint-go/stint/internal/keyform"
)

// A choice says which keys a name means.
type choice struct {
	best  []candidate // never empty; more than one if the name is ambiguous
	other []candidate // keys with state that the name could also mean, if best is the name itself
	with  []candidate // keys to which a change also applies
}

// choose returns the keys that name means. all has its candidates with their state, the best fit
// first. matters selects the state that the operation is about, such as usage for a reset.
//
// For example, a limit counts by user ("1:") or else by address ("2:"), and an operator resets a key:
//
//	name       keys with usage           choice
//	192.0.2.1  none                      2:192.0.2.1, which fits best
//	192.0.2.1  1:192.0.2.1               1:192.0.2.1, since state outranks fit
//	192.0.2.1  1:192.0.2.1, 2:192.0.2.1  both: the name is ambiguous, and the reset is refused
//	1:acme     1:1:acme                  1:acme, which is written as a key; 1:1:acme goes in a warning
//
// TestChoose has a row for each case below.
func choose(name string, all []candidate, matters func(keyState) bool) choice {
	active := activeCandidates(all, matters)
	exact := slices.IndexFunc(all, func(c candidate) bool { return c.Key == name && c.fit >= keyform.Stored })
	var chosen choice
	switch {
	case exact >= 0:
		// A key that was copied from a list means itself, whatever state the others have. Otherwise
		// a user who signs up as "1:acme" would receive the ban that is meant for acme.
		chosen.best = all[exact : exact+1]
	case len(active) > 0:
		chosen.best = active
	default:
		chosen.best = bestFitting(all)
	}

	// An operator resolves an ambiguous name by giving one of its keys. If that key is the name
	// itself, the request would be ambiguous again, so that key wins. It does not win against a
	// digest: if the name is a secret, a ban on its plain text would publish it and stop nobody.
	literal := slices.IndexFunc(chosen.best, func(c candidate) bool { return c.Key == name })
	if literal >= 0 && !slices.ContainsFunc(chosen.best, func(c candidate) bool { return c.Secret }) {
		chosen.best = chosen.best[literal : literal+1]
		chosen.other = filter(active, func(c candidate) bool { return c.Key != name && !(c.together && chosen.best[0].together) })
	}

	// Keys that go together are one caller, such as a token with and without "Bearer". They are not
	// ambiguous, and a change applies to all, or the caller could evade a ban with the other spelling.
	// It skips those that read a "1:" in the name differently, which belong to another caller.
	if !slices.ContainsFunc(chosen.best, func(c candidate) bool { return !c.together }) {
		first := chosen.best[0]
		chosen.best = chosen.best[:1]
		chosen.with = filter(all, func(c candidate) bool {
			return c.together && c.Key != first.Key && (c.fit >= keyform.Stored) == (first.fit >= keyform.Stored)
		})
	}
	return chosen
}

// chooseTaken returns the candidates for the key that a take would use, or nil if another fits better.
func chooseTaken(key string, all []candidate) []candidate {
	i := slices.IndexFunc(all, func(c candidate) bool { return c.Key == key && c.fit == all[0].fit })
	switch {
	case i < 0:
		return nil
	case i == 0 && all[0].Secret && !all[0].together:
		// A take reads the name as a secret, but it may be a plain key of the same limit. Keeping
		// that candidate makes the response warn, instead of silently showing an idle digest.
		return bestFitting(all)
	}
	return all[i : i+1]
}

// activeCandidates returns the candidates that fit, and have state that matters.
func activeCandidates(all []candidate, matters func(keyState) bool) []candidate {
	var active []candidate
	for _, c := range all {
		// A program can call Allow with a key that no rule builds, such as "cron" under a limit by
		// address. Its usage shows that it exists. Without this, a ban of it would be refused.
		if c.fit < 0 && c.state.used {
			c.fit = keyform.Loose
		}
		if c.fit >= 0 && matters(c.state) {
			active = append(active, c)
		}
	}
	// A ban or override is on all keys that go together, so only usage shows which one the caller
	// sends. Without this, a peek after an override could report the idle spelling of a token.
	if slices.ContainsFunc(active, func(c candidate) bool { return c.together && c.state.used }) {
		return filter(active, func(c candidate) bool { return !c.together || c.state.used })
	}
	return active
}

// bestFitting returns the candidates that fit as well as the first.
func bestFitting(all []candidate) []candidate {
	return filter(all, func(c candidate) bool { return c.fit >= all[0].fit })
}

// filter returns the candidates to keep, in a new slice.
func filter(all []candidate, keep func(candidate) bool) []candidate {
	return slices.DeleteFunc(slices.Clone(all), func(c candidate) bool { return !keep(c) })
}
