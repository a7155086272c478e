package rules

import (
	"net/http"
	"net/netip"

	routing "github.com/stint-go/stint/internal/route"
)

// A Caller is the sender of a request as identified by the application, such as a logged-in user
// or the owner of an API key.
type Caller struct {
	// Key is the caller's rate limit key and its name in the rules file. If empty, the file's
	// caller field applies, which defaults to the client's address.
	Key string
	// Tier is the caller's tier, unless the file's callers field assigns one. If empty or
	// unknown, the file's tier_header or default_tier applies.
	Tier string
}

// Identify returns the caller of a request. The result is trusted without further checks.
//
// A rules file counts by the first line of a repeated header. If your authentication can accept a later line, as
// Echo 4's KeyAuth and Fiber's Get can, return the authenticated ID from an Identify instead.
type Identify func(r *http.Request) Caller

// query holds the identity extracted from a request.
type query struct {
	name string // the caller as written in a rules file
	key  string // the rate limit key
	tier string
	addr netip.Addr

	// These are set only under a route that counts by a wildcard.
	path  string // the reading of the path in which wildcards are looked up
	climb routing.Climb
}

func (s *Set) query(r *http.Request, who Caller) query {
	q := query{name: who.Key, key: who.Key, tier: who.Tier, addr: s.client(r)}
	if q.key != "" {
		return q
	}
	for _, part := range s.caller {
		if value := part.value(r); value != "" {
			q.name, q.key = part.build(value, q.addr, s.ipv6)
			return q
		}
		if part.kind == byAddress {
			break
		}
	}
	q.key = s.addressOf(r, q.addr)
	q.name = q.key
	return q
}

// addressOf returns the key for addr, or RemoteAddr if the client has no IP address.
func (s *Set) addressOf(r *http.Request, addr netip.Addr) string {
	_, key := keyPart{kind: byAddress}.build(r.RemoteAddr, addr, s.ipv6)
	return key
}

// tierOf returns the caller's tier from the first source that has one: the file's callers, the
// application, a trusted proxy's header, the default.
func (s *Set) tierOf(r *http.Request, q *query) string {
	if len(s.tiers) == 0 {
		return ""
	}
	if tier, ok := s.callers[q.name]; ok {
		return tier
	}
	if _, ok := s.tiers[q.tier]; ok {
		return q.tier
	}
	if s.tierHeader != "" && s.Trusts(r) {
		tier := r.Header.Get(s.tierHeader)
		if _, ok := s.tiers[tier]; ok {
			return tier
		}
	}
	return s.defaultTier
}
