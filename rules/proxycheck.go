package rules

import (
	"net/http"
	"slices"
	"strings"

	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/mistake"
)

// reloadable is a [Live], or a [Decider] that embeds one.
type reloadable interface{ Set() *Set }

// checkProxy reports a request that is counted or allowed by the address of a proxy.
func (c *mistakeCheck) checkProxy(r *http.Request, v *Verdict) {
	if !c.proxy.Due() {
		return
	}
	s := setOf(c.rules)
	if s == nil {
		return
	}
	headers, client, peer := mistake.Headers(r.Header), s.client(r), s.peer(r)
	countsAddress := func(a httplimit.Ask) bool { return strings.Contains(a.Key, s.addressOf(r, client)) }
	if slices.ContainsFunc(v.Asks, countsAddress) {
		if c.proxy.Untrusted(headers, client, peer) {
			c.mistakes.Report(mistake.ID{Kind: "untrusted proxy"}, c.logger, func() mistake.Mistake {
				return mistake.UntrustedProxy("the rules file", client, trustProxy)
			})
		}
		return
	}
	allowed, _ := s.lists.find("", client)
	if !allowed && len(v.Asks) == 0 {
		return // an unlimited route, such as a health check's
	}
	// Callers with other keys vote too, against an allowed service that passes its callers' headers on.
	if c.proxy.ForwardsForMost(headers, client, peer) && allowed {
		c.mistakes.Report(mistake.ID{Kind: "allowed proxy"}, c.logger, func() mistake.Mistake {
			return mistake.AllowedProxy(client, trustProxy)
		})
	}
}

const trustProxy = "Add the proxy's network to trusted_proxies, and name the header that it writes in forwarded_header."
