package httplimit

import (
	"net/http"
	"net/netip"

	"github.com/stint-go/stint/internal/route"
)

const requestMethodField = "Access-Control-Request-Method"

// IsPreflight reports whether r is a CORS preflight request. One with X-HTTP-Method-Override is not, because
// it may be served with another method.
//
// Browsers send preflights without credentials. Under a rule whose key a preflight lacks, the preflights of each
// client address have a budget of their own. A rule that counts the same route by address finds that client,
// or else internal addresses count as proxies. To exempt them instead, call IsPreflight in [Options.Skip].
// Any client can send one, so the handler must then do no work for it.
func IsPreflight(r *http.Request) bool {
	return r.Method == http.MethodOptions && r.Header.Get("Origin") != "" && r.Header.Get(requestMethodField) != "" &&
		len(r.Header[route.OverrideHeader]) == 0
}

// isPreflight is [IsPreflight] for a Source.
func isPreflight(src Source) bool {
	requested := src.Header(requestMethodField)
	if len(requested) == 0 { // Target can allocate
		return false
	}
	method, _, _ := src.Target()
	return IsPreflight(&http.Request{Method: method, Header: http.Header{
		requestMethodField: requested, "Origin": src.Header("Origin"), route.OverrideHeader: src.Header(route.OverrideHeader),
	}})
}

// preflightKey replaces the empty key for a preflight, or the browsers of all callers would share one budget.
// A preflight cannot pass uncounted, because a handler that is registered without a method does its work for one.
//
// No header's value has a line break, so a caller cannot name another's key.
func (a *Admission) preflightKey(empty string) string {
	client := a.preflightClient()
	network, _ := client.Prefix(min(client.BitLen(), 64)) // zero without an address
	return "preflight " + network.String() + "\n" + empty
}

// preflightClient returns the client that an enforcing rule of this route finds behind a proxy. Another rule may believe a
// header that nobody checks here. If none finds a public address, internal addresses count as proxies.
func (a *Admission) preflightClient() netip.Addr {
	remote := parseRemoteAddr(a.src.RemoteAddr())
	for i := range a.m.rules {
		rule := &a.m.rules[i]
		if rule.Key.client == nil || rule.DryRun || rule.routes != nil && !a.matches(rule, a.route()) {
			continue
		}
		if client := rule.Key.client(a, rule.check); client.IsValid() && client != remote && !internal.trusts(client) {
			return client
		}
	}
	return hostAddress(unforged(a.src, a.src.RemoteAddr()))
}
