package rules

import (
	"errors"
	"net/http"
	"net/netip"
	"slices"

	"github.com/stint-go/stint/httplimit"
)

// addresses builds the functions that find the client's and the connection's address.
func (p *parser) addresses(top node) {
	var err, none error
	p.set.client, err = httplimit.ClientAddress(httplimit.AddressOptions{Trusted: p.set.trusted, Header: p.set.forwarded})
	p.set.peer, none = httplimit.ClientAddress(httplimit.AddressOptions{}) // trusts no proxy
	if err := errors.Join(err, none); err != nil {                         // not expected: the options are already validated
		p.fault(top, "trusted_proxies", "%v", err)
	}
}

// Trusts reports whether r comes directly from one of the file's trusted_proxies.
func (s *Set) Trusts(r *http.Request) bool { return s.trusts(s.peer(r)) }

func (s *Set) trusts(addr netip.Addr) bool {
	return slices.ContainsFunc(s.trusted, func(network netip.Prefix) bool { return network.Contains(addr) })
}
