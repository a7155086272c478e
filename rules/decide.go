package rules

import (
	"net/http"
	"slices"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
)

// Outcome classifies a request as limited, allowed or blocked.
type Outcome uint8

const (
	// Limited requests pass if every enforced limit in [Verdict.Asks] allows them.
	Limited Outcome = iota
	// Allowed requests are on the allow list. They pass and are not counted.
	Allowed
	// Blocked requests are on the block list. They are denied and not counted.
	Blocked
)

// A Verdict is the result of matching a request against the rules, before any events are
// consumed.
type Verdict struct {
	Outcome Outcome
	Caller  string          // the caller's key; a digest if it comes from a secret header
	Tier    string          // empty if the file has no tiers
	Route   string          // the matched pattern, "default", or empty if no route matches
	Asks    []httplimit.Ask // the limits to consume from; may be empty
	// DryBlocked reports that the request would be Blocked if a global dry run were not on.
	DryBlocked bool
}

// A Decider selects the limits for a request. [*Set] and [*Live] implement it.
type Decider interface {
	Decide(r *http.Request, who Caller) Verdict
}

// Decide matches r against the rules, using its method, host, path, headers and RemoteAddr. It
// consumes no events.
//
// The default route applies when no pattern matches, including when only the method differs. A
// "/" pattern matches every request and leaves none for the default route. A route's key applies
// only to its own limits; tier limits are always keyed by caller. The allow and block lists
// match the full client address, regardless of ipv6_prefix.
func (s *Set) Decide(r *http.Request, who Caller) Verdict { return s.decide(r, who, nil) }

// decide implements Decide. limiters is nil or parallel to s.limits.
func (s *Set) decide(r *http.Request, who Caller, limiters []*stint.Limiter) Verdict {
	q := s.query(r, who)
	v := Verdict{Caller: q.key}
	if allowed, listed := s.lists.find(q.name, q.addr); listed {
		switch {
		case allowed:
			v.Outcome = Allowed
			return v
		case !s.dry:
			v.Outcome = Blocked
			return v
		}
		v.DryBlocked = true
	}
	v.Tier = s.tierOf(r, &q)
	route := s.match(r)
	if route == nil {
		route = &unrouted
	} else {
		v.Route = route.pattern
	}
	b := builder{s: s, q: &q, v: &v, route: route, limiters: limiters, dry: s.dry || route.dry}
	ofRoute := q.key
	if route.key != nil {
		ofRoute = s.keyOf(r, &q, route)
	}
	for _, i := range route.limits {
		if i != ofTier {
			b.add(i, ofRoute)
			continue
		}
		for _, j := range s.tiers[v.Tier] {
			b.add(j, q.key)
		}
	}
	return v
}

// unrouted applies the caller's tier, if any, when the file has no default route.
var unrouted = route{limits: []int{ofTier}, cost: 1}

// match returns the route that net/http would choose after normalizing the host and path. If
// none matches it returns the default route, which may be nil.
func (s *Set) match(r *http.Request) *route {
	if len(s.routes) == 0 {
		return s.fallback
	}
	if s.hosted { // net/http compares hosts exactly, but proxies do not
		r = r.WithContext(r.Context())
		r.Host = plainHost(r.Host)
	}
	_, pattern := s.mux.Handler(r)
	if found := s.routes[pattern]; found != nil { // for CONNECT, pattern can be a path
		return found
	}
	return s.fallback
}

// builder makes the takes of a verdict.
type builder struct {
	s        *Set
	q        *query
	v        *Verdict
	route    *route
	limiters []*stint.Limiter
	dry      bool
}

// add appends a take from limit i, or from the caller's override of it, unless it is already
// present.
func (b *builder) add(i int, key string) {
	rule := &b.s.limits[i]
	dry := b.dry || rule.dry
	if j, ok := rule.overrides[b.q.name]; ok {
		i = j
		rule = &b.s.limits[i]
	}
	if slices.ContainsFunc(b.v.Asks, func(a httplimit.Ask) bool { return a.Key == key && a.Limit == rule.limit }) {
		return // listed by both the route and the tier: consume only once
	}
	ask := httplimit.Ask{Limit: rule.limit, Key: key, N: b.route.cost, DryRun: dry}
	if b.limiters != nil {
		ask.Limiter = b.limiters[i]
	}
	b.v.Asks = append(b.v.Asks, ask)
}
