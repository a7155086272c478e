package rules

import (
	"errors"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/config/setting"
)

// unixSocket is the trusted proxy unix:. It is the zero Prefix, as the address of such a peer is the zero Addr.
var unixSocket netip.Prefix

// trustedProxies parses the proxies' networks. The client is the last address in X-Forwarded-For that is not in
// them. An empty list says that there are none, and so does that word, as in [httplimit.PerClient]; see [Set.requireProxies].
func (p *parser) trustedProxies(e entry) {
	p.set.statesProxies = true
	items := p.items(e.value, e.field, `a list such as [10.0.0.0/8, "unix:"]`)
	for i, n := range items {
		if n.Value == setting.UnixSocket || isUnquotedSocket(n) {
			p.set.trusted = append(p.set.trusted, unixSocket)
			continue
		}
		field := index(e.field, i)
		text, ok := p.word(n, field, `a network such as 10.0.0.0/8, or "unix:"`)
		if !ok {
			continue
		}
		switch network, ok := setting.Network(text); {
		case ok:
			p.set.trusted = append(p.set.trusted, network)
		case strings.EqualFold(text, "none"):
			if len(items) > 1 {
				p.fault(n, field, "none means that clients connect directly: remove it, or the other entries")
			}
		case strings.HasPrefix(strings.ToLower(text), "unix"):
			p.fault(n, field, `%s is not a valid proxy: for a Unix socket, write "unix:" without a path`, quote(text))
		default:
			p.fault(n, field, invalidNetwork, quote(text))
		}
	}
}

// isUnquotedSocket reports whether n is unix: without quotes, which YAML reads as the mapping {unix: null}.
func isUnquotedSocket(n node) bool {
	return n.Kind == mapping && len(n.Content) == 2 && n.Content[0].Value+":" == setting.UnixSocket && isNull(n.Content[1])
}

// addresses builds the functions that find the client's and the connection's address.
func (p *parser) addresses(top node) {
	networks := slices.DeleteFunc(slices.Clone(p.set.trusted), func(network netip.Prefix) bool { return network == unixSocket })
	proxies := httplimit.AddressOptions{Trusted: networks, TrustLocal: slices.Contains(p.set.trusted, unixSocket), Header: p.set.forwarded}

	var err, none error
	p.set.client, err = httplimit.ClientAddress(proxies)
	p.set.peer, none = httplimit.ClientAddress(httplimit.AddressOptions{}) // trusts no proxy
	if err := errors.Join(err, none); err != nil {                         // not expected: the options are already validated
		p.fault(top, "trusted_proxies", "%v", err)
	}
}

// Trusts (for adapter authors) reports whether r comes directly from one of the file's trusted_proxies. The
// entry "unix:" covers every request whose RemoteAddr is not an IP address.
func (s *Set) Trusts(r *http.Request) bool { return s.trusts(s.peer(r)) }

func (s *Set) trusts(addr netip.Addr) bool {
	if !addr.IsValid() {
		return slices.Contains(s.trusted, unixSocket)
	}
	return slices.ContainsFunc(s.trusted, func(network netip.Prefix) bool { return network.Contains(addr) })
}
