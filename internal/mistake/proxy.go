package mistake

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
)

const (
	firstRequests = 256 // are all checked
	checkOneIn    = 64  // of the later ones
)

// A ProxyCheck detects a proxy that is counted as the client. It examines only a sample of
// requests, because a proxy forwards all of them alike. The zero value is ready to use.
type ProxyCheck struct {
	checked atomic.Int32
	found   atomic.Bool // by the last check
}

// Due reports whether to call Untrusted for a request.
func (c *ProxyCheck) Due() bool {
	if c.checked.Load() < firstRequests {
		c.checked.Add(1)
		return true
	}
	return c.found.Load() || rand.Uint32()%checkOneIn == 0
}

// Untrusted reports whether client, which r was attributed to, is a proxy. That requires it to be
// the connection's address, peer, and to be internal: clients on the internet can send forwarding
// headers too. Both are zero on a Unix socket.
func (c *ProxyCheck) Untrusted(r *http.Request, client, peer netip.Addr) bool {
	found := client == peer && isInternal(client) && forwardsForAnother(r, client)
	c.found.Store(found)
	return found
}

// sharedSpace is used for pods and load balancers by several clouds (RFC 6598).
var sharedSpace = netip.MustParsePrefix("100.64.0.0/10")

func isInternal(addr netip.Addr) bool {
	return !addr.IsValid() || addr.IsPrivate() || addr.IsLoopback() || addr.IsLinkLocalUnicast() || sharedSpace.Contains(addr)
}

func forwardsForAnother(r *http.Request, proxy netip.Addr) bool {
	for _, name := range [...]string{"X-Forwarded-For", "Forwarded", "X-Real-Ip"} {
		for _, line := range r.Header[name] {
			for entry := range strings.SplitSeq(line, ",") {
				if entry = strings.TrimSpace(entry); entry != "" && !names(entry, proxy.String()) {
					return true
				}
			}
		}
	}
	return false
}

// names reports whether a header's entry contains addr, and not just a longer address.
func names(entry, addr string) bool {
	_, after, found := strings.Cut(entry, addr)
	return found && (after == "" || strings.ContainsRune(`:;]"`, rune(after[0])))
}

// UntrustedProxy describes what [ProxyCheck] found. counter says what counts the proxy.
func UntrustedProxy(counter string, proxy netip.Addr, remedy string) Mistake {
	at := "a local socket"
	if proxy.IsValid() {
		at = proxy.String()
	}
	return Mistake{Cause: fmt.Sprintf("%s counts a proxy at %s as the client, so all clients behind it share one budget", counter, at), Remedy: remedy}
}
