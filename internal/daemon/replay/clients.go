package replay

import (
	"fmt"
	"math/bits"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/stint-go/stint/internal/config/setting"
	"github.com/stint-go/stint/rules"
)

// maxProxies is the most private addresses that look like proxies rather than internal clients.
const maxProxies = 16

// A clientAudit records where the clients' addresses came from, and which may be a proxy's.
type clientAudit struct {
	set    *rules.Set
	header string       // that the rules read from trusted proxies; empty if they trust none
	probe  http.Request // for [rules.Set.Trusts]

	formats []*formatUse
	traits  [16]int64 // requests, by bit

	noIP         int64
	unused       int64 // requests with a forwarded address that was not used
	unusedFrom   netip.Addr
	unusedHeader string
	private      int64 // other requests that count under a private address
	privateAddrs []netip.Addr

	unverified     addressCount // what precedes a public address behind a trusted proxy
	unverifiedFrom netip.Addr
	unnamed        addressCount // clients from the combined format's extra field, which can have another meaning
}

// An addressCount counts addresses, and records whether they differ.
type addressCount struct {
	n      int64
	last   netip.Addr
	differ bool
}

func (c *addressCount) add(addr netip.Addr) {
	c.differ = c.differ || c.n > 0 && addr != c.last
	c.last = addr
	c.n++
}

type formatUse struct {
	*format
	wrappers                     wrappers
	requests, forwarded, chained int64
}

func newClientAudit(set *rules.Set) clientAudit {
	a := clientAudit{set: set}
	for _, in := range set.Inputs() {
		if in.Rule == "trusted_proxies" {
			a.header = in.Header
		}
	}
	return a
}

// add records e, which r replays.
func (a *clientAudit) add(e *entry, r *http.Request) {
	use := a.useOf(e.format)
	use.requests++
	use.wrappers |= e.wrappers
	if e.traits&chained != 0 {
		use.chained++
	}
	for t := uint16(e.traits); t != 0; t &= t - 1 {
		a.traits[bits.TrailingZeros16(t)]++
	}

	client := parseAddress(e.client)
	// The rules cannot tell a socket from another client without an address, such as a host name, so unix: trusts both.
	socketForwards := e.client == setting.UnixSocket && (r.Header[a.header] != nil || unusedHeader(e, client, e.forwarded) != "")
	if !client.IsValid() && !socketForwards {
		a.noIP++
		return
	}

	unused, behindProxy := e.forwarded, a.header != "" && a.set.Trusts(r)
	if behindProxy {
		if r.Header[a.header] == nil {
			a.addIfPrivate(client)
			return
		}
		if use.forwarded++; a.header != forwardedFor {
			return
		}
		client, unused = a.skipTrusted(client, unused)
		if e.format == combinedFormat && e.traits&chained == 0 && unused == "" && !isPrivate(client) {
			a.unnamed.add(client)
		}
	}

	// Behind a trusted proxy, what precedes a public address is set by the client,
	// unless that address is a CDN's. Only the whole log can show which.
	settled := a.header != "" && (behindProxy || e.traits&chained != 0) && !isPrivate(client)
	name := unusedHeader(e, client, unused)
	switch {
	case settled:
		if name == forwardedFor {
			_, last := cutLastAddress(unused)
			a.unverified.add(parseAddress(last))
			a.unverifiedFrom = client
		}
	case name == "":
		a.addIfPrivate(client)
	default:
		// A private address is the likeliest proxy to show.
		if a.unused++; a.unused == 1 || isPrivate(client) && !isPrivate(a.unusedFrom) {
			a.unusedFrom, a.unusedHeader = client, name
		}
	}
}

func (a *clientAudit) useOf(f *format) *formatUse {
	for _, use := range a.formats {
		if use.format == f {
			return use
		}
	}
	a.formats = append(a.formats, &formatUse{format: f})
	return a.formats[len(a.formats)-1]
}

// skipTrusted returns the client behind a trusted proxy, and the part of list before it.
func (a *clientAudit) skipTrusted(client netip.Addr, list string) (netip.Addr, string) {
	for list != "" {
		before, last := cutLastAddress(list)
		next := parseAddress(last)
		if !next.IsValid() {
			return client, ""
		}
		client, list, a.probe.RemoteAddr = next, before, last
		if list == "" || !a.set.Trusts(&a.probe) {
			break
		}
	}
	return client, list
}

// unusedHeader returns the name of a header that has another address for the client, or "".
func unusedHeader(e *entry, client netip.Addr, forwarded string) string {
	if forwarded != "" {
		if first, _, _ := strings.Cut(forwarded, ","); parseAddress(strings.TrimSpace(first)) != client {
			return forwardedFor
		}
		return ""
	}
	for _, h := range e.headers {
		if e.forwarded == "" && slices.Contains(addressHeaders, h.name) && !strings.Contains(h.value, client.String()) {
			return h.name
		}
	}
	return ""
}

// sharedSpace is where carriers and some clouds and clusters put their proxies (RFC 6598).
var sharedSpace = netip.MustParsePrefix("100.64.0.0/10")

func isPrivate(addr netip.Addr) bool {
	return addr.IsPrivate() || addr.IsLoopback() || addr.IsLinkLocalUnicast() || sharedSpace.Contains(addr)
}

func (a *clientAudit) addIfPrivate(client netip.Addr) {
	if !isPrivate(client) {
		return
	}
	a.private++
	if len(a.privateAddrs) <= maxProxies && !slices.Contains(a.privateAddrs, client) {
		a.privateAddrs = append(a.privateAddrs, client)
	}
}

// count returns the number of requests with a trait.
func (a *clientAudit) count(trait traits) int64 { return a.traits[bits.TrailingZeros16(uint16(trait))] }

func (a *clientAudit) describe() (all []Format) {
	for _, use := range a.formats {
		client, field := use.client, use.format.forwarded
		if use.chained > 0 && use.client == commonClient {
			client, field = "the last address of the chain before the user and time", "the address chain"
		}
		if a.header != forwardedFor {
			field = a.header
		}
		if use.forwarded > 0 {
			client = fmt.Sprintf("%s behind trusted proxies (%d of %d requests), otherwise %s", field, use.forwarded, use.requests, client)
		}
		all = append(all, Format{Name: use.name, Wrappers: use.wrappers.names(), Client: client, Requests: use.requests})
	}
	return all
}

func (a *clientAudit) addNotes(r *Report) {
	if a.unused > 0 {
		fix := "add it to trusted_proxies or --trusted-proxies"
		if a.unusedHeader != forwardedFor {
			fix += ", and name " + a.unusedHeader + " in forwarded_header or --forwarded-header"
		}
		from := setting.UnixSocket
		if a.unusedFrom.IsValid() {
			from = a.unusedFrom.String()
		}
		r.notef("Requests with forwarded addresses that were not used: %d. They count under the address that sent them, such as %s. If that is your proxy, %s.",
			a.unused, from, fix)
	}
	if a.unverified.n > r.Requests/2 && a.unverified.differ {
		r.notef("Requests that count under a public address that forwarded them, such as %s: %d. If that is your CDN or load balancer, add it to trusted_proxies or --trusted-proxies. "+
			"For a CDN, also name its own header in forwarded_header or --forwarded-header.",
			a.unverifiedFrom, a.unverified.n)
	}
	if a.unnamed.n > r.Requests/2 && !a.unnamed.differ && r.denials() > 0 {
		r.notef("Requests with the same forwarded address, %s: %d. Check that the field after the user agent is X-Forwarded-For.",
			a.unnamed.last, a.unnamed.n)
	}
	if a.private > r.Requests/2 && len(a.privateAddrs) <= maxProxies && r.denials() > 0 {
		r.notef("Requests that count under a few private addresses, such as %s: %d. If those are proxies, their clients count as one: log X-Forwarded-For.",
			a.privateAddrs[0], a.private)
	}
	if a.noIP > 0 {
		r.notef("Requests whose client is not an IP address: %d. Each such name counts as one address: check the log format.", a.noIP)
	}
	if slices.ContainsFunc(a.formats, func(use *formatUse) bool { return use.server != a.formats[0].server }) {
		r.notef("The logs come from different kinds of server. A request that passed through two of them counts twice.")
	}
}
