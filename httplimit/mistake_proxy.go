package httplimit

import (
	"net/netip"

	"github.com/stint-go/stint/internal/mistake"
)

// attributed checks the address that a request was attributed to.
func (c *keyCheck) attributed(src Source, client netip.Addr) {
	if !c.proxy.Due() || !c.proxy.Untrusted(src, client, peer(src.RemoteAddr())) {
		return
	}
	c.m.reportMistake("untrusted proxy", c.limit, func() mistake.Mistake {
		return mistake.UntrustedProxy("limit "+c.limit, client, "Set the rule's Key to httplimit.Address, with the proxy's network in Trusted "+
			"and the Header that it writes, or to an adapter's ClientIP, with the proxy trusted by the framework.")
	})
}
