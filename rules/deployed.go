package rules

import (
	"cmp"
	"errors"
	"slices"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/inside"
)

const unstatedProxies = "this depends on the client's address, and the node gossips or uses Redis beyond loopback, so the file must say what its proxies are: " +
	"add your load balancer's networks, as in trusted_proxies: [10.0.0.0/8], or trusted_proxies: [] if clients connect directly"

var errNeedsGossip = errors.New("the node has Redis but no gossip, so each replica would allow this whole limit: " +
	"give every rate in the file mode=strict to count it in Redis, or mode=local to count it in each replica")

// checkDeployed returns [Faults] if the file lacks a setting that a middleware on a deployed replica cannot guess.
func (s *Set) checkDeployed(taker stint.Taker) error {
	needsGossip := func(r rule) bool {
		return r.limit.Events > 0 && r.limit.Mode != stint.Strict && r.limit.Mode != stint.Local
	}
	if i := slices.IndexFunc(s.limits, needsGossip); i >= 0 && inside.Of(taker).OnlyRedis {
		return s.limits[i].fault(s.file, errNeedsGossip)
	}
	return s.requireProxies(taker)
}

// requireProxies returns [Faults] if a middleware on a deployed replica would read clients' addresses, although the
// file lacks trusted_proxies. Behind a load balancer, all clients would have one address.
//
// Other deciders are not checked, because they may find the client in their own way. The daemon has one: without
// trusted_proxies its /v1/auth refuses every request, and /v1/take is given its keys.
func (s *Set) requireProxies(taker stint.Taker) error {
	if s.statesProxies || !inside.Of(taker).Deployed() {
		return nil
	}
	if r := s.limitByAddress(); r != nil {
		return r.fault(s.file, errors.New(unstatedProxies))
	}
	if len(s.lists.networks) > 0 {
		fault := s.lists.firstNetwork
		fault.Text = unstatedProxies
		return Faults{fault}
	}
	return nil
}

// limitByAddress returns the file's first limit under which a route can count a request by its address, or nil.
// That includes a key by the caller, because an anonymous caller is its address.
func (s *Set) limitByAddress() *rule {
	readsAddress := func(p keyPart) bool { return p.kind == byAddress || p.kind == byNetwork || p.kind == byCaller }
	counted := make([]bool, len(s.limits))
	note := func(i int, routeKey []keyPart) {
		counted[i] = counted[i] || slices.ContainsFunc(s.limits[i].keyIn(routeKey), readsAddress)
	}

	appliesTiers := false
	for _, r := range append(slices.Clone(s.allRoutes), cmp.Or(s.fallback, &unrouted)) {
		for _, i := range r.limits {
			if i == ofTier {
				appliesTiers = true
			} else {
				note(i, r.key)
			}
		}
	}
	if appliesTiers {
		for _, limits := range s.tiers {
			for _, i := range limits {
				note(i, nil) // a route's key does not apply to them
			}
		}
	}

	if i := slices.Index(counted, true); i >= 0 {
		return &s.limits[i]
	}
	return nil
}
