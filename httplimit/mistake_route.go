package httplimit

import (
	"slices"

	"github.com/stint-go/stint/internal/mistake"
	"github.com/stint-go/stint/internal/route"
)

// Inside http.StripPrefix("/api", …), the route "/api/login" never matches, because the middleware sees "/login".
// This file matches a request against a rule's routes, and warns of that mistake.

// watchRoutes prepares the check for routes that contain a removed prefix. The node remembers which
// routes have matched, because the same rule may also be mounted where it sees the whole path.
func (m *limiter) watchRoutes(r *rule) {
	patterns := map[string]route.Presence{}
	for _, pattern := range r.routes.Patterns() {
		matched := m.mistakes.Presence(mistake.ID{Kind: "route " + pattern, Limit: r.check.limit})
		r.matched = append(r.matched, matched)
		patterns[pattern] = matched
	}
	r.prefixes = r.routes.PrefixCheck(patterns)
}

// onRoute reports whether the request matches one of r's routes, and warns if only a removed prefix prevents that.
//
// A route gets no warning if it is also listed without the prefix, or if it has only wildcards in the prefix's
// place, as /{version}/exports does. A prefix that a proxy removes leaves no trace in the request.
func (a *Admission) onRoute(r *rule) bool {
	if i := r.routes.Index(a.route()); i >= 0 {
		r.matched[i].Found()
		return true
	}
	if a.http.r == nil {
		return false
	}
	pattern, prefix := r.prefixes.Missed(a.http.r)
	if pattern != "" && !a.routedTo(r.check.limit) {
		id := mistake.ID{Kind: "stripped route", Limit: r.check.limit}
		a.m.mistakes.Warn(id, a.m.givenLog, mistake.StrippedRoute("limit "+r.check.limit, pattern, prefix))
	}
	return false
}

// routedTo reports whether the routes of any rule with the limit match the request.
func (a *Admission) routedTo(limit string) bool {
	return slices.ContainsFunc(a.m.rules, func(r rule) bool {
		return r.check.limit == limit && r.routes != nil && r.routes.Match(a.route())
	})
}
