package rules

import (
	"net/http"
	"slices"
)

// preflightMark starts the key of a client's preflights. Its quote is not closed, so no client's value has such a key.
const preflightMark = `"preflight `

// isAnonymous reports whether key tells callers apart only by headers or a user, and r has none of them.
func isAnonymous(r *http.Request, key []keyPart) bool {
	present := func(p keyPart) bool { return p.optional() && p.value(r) != "" }
	return canBeMissing(key) && !slices.ContainsFunc(key, present)
}

// preflightKey replaces the key of an anonymous preflight, or the browsers of all callers would share one budget.
// A preflight cannot pass uncounted, because a handler that is registered without a method does its work for one.
func (s *Set) preflightKey(r *http.Request, q *query, empty string) string {
	return preflightMark + s.addressOf(r, q.addr) + " " + empty
}
