package rules

import (
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/mistake"
)

// newProxyCheck returns a function that reports a request which is counted by the address of a proxy.
// node and logger may be nil.
func newProxyCheck(node *stint.Node, rules Decider, logger *slog.Logger) func(*http.Request, *Verdict) {
	mistakes := new(mistake.Set)
	if node != nil {
		mistakes = mistake.OfNode(node)
	}
	var check mistake.ProxyCheck
	return func(r *http.Request, v *Verdict) {
		if !check.Due() {
			return
		}
		s, _ := rules.(*Set)
		if live, ok := rules.(*Live); ok {
			s = live.Set()
		}
		if s == nil {
			return
		}
		client := s.client(r)
		countsAddress := func(a httplimit.Ask) bool { return strings.Contains(a.Key, s.addressOf(r, client)) }
		if slices.ContainsFunc(v.Asks, countsAddress) && check.Untrusted(r, client, s.peer(r)) {
			mistakes.Report(mistake.ID{Kind: "untrusted proxy"}, logger, func() mistake.Mistake {
				return mistake.UntrustedProxy("the rules file", client, "Add the proxy's network to trusted_proxies, and name the header that it writes in forwarded_header.")
			})
		}
	}
}
