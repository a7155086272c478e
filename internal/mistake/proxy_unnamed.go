package mistake

import (
	"fmt"
	"log/slog"
	"net/netip"
	"regexp"
	"strings"
	"sync/atomic"
	"time"
)

// Denials that do not tell callers apart must be this many, and last this long. On a replica that has just
// started, an internal caller can exhaust its budget before the first forwarded request arrives.
const lastingDenials, lastingTime = 20, 30 * time.Second

// An unnamedCheck detects a proxy that names no client. Health checks and internal callers name none either,
// so it examines only denied requests, and looks for signs that they are visitors'.
//
// It covers a whole node, because one rule may see only internal callers while another sees the proxy.
type unnamedCheck struct {
	named   Presence               // of a client's address in any request
	public  Presence               // of such an address that is not internal
	awaited atomic.Pointer[string] // the header that would clear a suspect; usually nil
	warned  atomic.Bool
	callers Crowd
	since   atomic.Int64 // the start of denials, in Unix nanoseconds
	denials atomic.Int64
}

// An AddressDenial describes a request that a limit has denied, or would have outside a dry run, and the
// address that it was attributed to.
type AddressDenial struct {
	Request      Request
	Client, Peer netip.Addr
	Trusted      bool   // Client is known to be in a trusted network
	Header       string // the forwarding header that is read
}

// MayBeProxy reports whether the client may be a proxy that [ProxyCheck] cannot see, since it forwards for nobody.
func (d AddressDenial) MayBeProxy() bool {
	if d.Client == d.Peer && isInternal(d.Client) {
		return len(d.Request.Header("X-Forwarded-For")) == 0 && !forwardsForAnother(d.Request, d.Client)
	}
	// Where every network is trusted, so is an office's public address that the proxy has rightly named.
	return d.Trusted && (d.Client == d.Peer || isInternal(d.Client))
}

// Attributed records that a request from peer was attributed to client. A sample of requests is enough.
func (s *Set) Attributed(client, peer netip.Addr) {
	if client != peer {
		s.unnamed.named.Found()
		if !isInternal(client) {
			s.unnamed.public.Found()
		}
	}
}

// AwaitsHeader reports whether every request must be passed to [Set.FindHeader].
func (s *Set) AwaitsHeader() bool { return s.unnamed.awaited.Load() != nil }

// FindHeader records whether r names a client. The sample of [Set.Attributed] would miss the few forwarded
// requests beside a busy internal caller, and those that are not counted by address.
func (s *Set) FindHeader(r Request) {
	c := &s.unnamed
	if name := c.awaited.Load(); name != nil && first(r, *name) != "" {
		c.named.Found()
		c.awaited.Store(nil)
	}
}

// CheckUnnamed records a denial that [AddressDenial.MayBeProxy], under a key that contains the address. It
// warns once if visitors seem to share that key. logger may be nil.
func (s *Set) CheckUnnamed(d AddressDenial, key, method, path string, logger *slog.Logger) {
	c := &s.unnamed
	if c.warned.Load() || isProbe(d.Request) || isProbeTarget(method, path) || !c.showsVisitors(d, key) {
		return
	}
	c.warned.Store(true)
	c.awaited.Store(nil)
	s.Warn(ID{Kind: "unnamed clients"}, logger, Mistake{
		Cause: fmt.Sprintf("requests from %s name no client in %s, so they share one budget and have exhausted it", proxyName(d.Client), d.Header),
		Remedy: "If that is a proxy or a front end, have it send the client's address in that header, and trust its network. " +
			"A TCP load balancer must preserve the client's address, or use the PROXY protocol. If it is a single caller, change nothing.",
	})
}

// showsVisitors records a denial, and reports whether there is enough evidence:
//
//	any request has named a client   the address is trusted   evidence
//	yes                              either                   several browsers
//	no                               no                       several user agents
//	no                               yes                      several user agents or API keys, or lasting
//	                                                          denials of requests that name no program
func (c *unnamedCheck) showsVisitors(d AddressDenial, key string) bool {
	var caller struct{ agent, apiKey string }
	caller.agent = first(d.Request, "User-Agent")
	browser := strings.HasPrefix(caller.agent, "Mozilla/")
	named := c.named.Seen()
	// A proxy that names public clients works. An internal address that it names is a VPN gateway or the like.
	rightlyNamed := d.Client != d.Peer && c.public.Seen()
	if rightlyNamed || named && !browser {
		return false
	}
	if !named && d.Trusted {
		if c.awaited.Load() == nil {
			c.awaited.Store(new(d.Header))
		}
		if (browser || caller.agent == "") && c.lasts() {
			return true
		}
		caller.apiKey = first(d.Request, "X-Api-Key") // not Authorization: one caller's token can keep changing
	}
	return Add(&c.callers, key, caller).Callers >= manyDenied
}

// lasts records a denial, and reports whether those in a period of [Memory] are more than a short burst.
func (c *unnamedCheck) lasts() bool {
	now := time.Now().UnixNano()
	if now-c.since.Load() > int64(Memory) {
		c.since.Store(now)
		c.denials.Store(0)
	}
	return c.denials.Add(1) >= lastingDenials && now-c.since.Load() >= int64(lastingTime)
}

var probePath = regexp.MustCompile(`(?i)health|heartbeat|/_*(readyz?|readiness|livez?|liveness|alive|ping|status|metrics|up)\b`)

// isProbeTarget reports whether a request looks like a health check. Some load balancers' checks have no User-Agent.
func isProbeTarget(method, path string) bool {
	return method == "OPTIONS" || method == "HEAD" || probePath.MatchString(path)
}

// first returns the first line of a header, or "".
func first(r Request, name string) string {
	if lines := r.Header(name); len(lines) > 0 {
		return lines[0]
	}
	return ""
}
