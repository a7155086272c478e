package recipes

import (
	"crypto/subtle"
	"net/http"
	"net/netip"
	"strings"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
)

// AddressBehindLoadBalancer returns the key of a client's address, for use in any number of rules.
func AddressBehindLoadBalancer() (httplimit.Key, error) {
	proxies := httplimit.AddressOptions{
		Trusted: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}, // your load balancer's networks
	}
	clientIP, err := httplimit.Address(proxies)
	return clientIP, err
}

// LimitBehindCDN limits each client of a service behind Cloudflare and a load balancer.
// Cloudflare must add secret to every request, in the header X-Origin-Secret.
func LimitBehindCDN(node *stint.Node, secret string, mux http.Handler) (http.Handler, error) {
	proxies := httplimit.AddressOptions{
		Trusted: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}, // your load balancer's networks
		Header:  "CF-Connecting-IP",                                  // Cloudflare's header
	}
	clientIP, err := httplimit.Address(proxies)
	if err != nil {
		return nil, err
	}
	perClient := httplimit.Must(node, httplimit.Options{Rules: []httplimit.Rule{
		{Limit: stint.PerHour(100).WithName("client"), Key: clientIP},
	}})
	return requireCDN(strings.TrimSpace(secret), perClient(mux)), nil
}

// requireCDN responds with 403 unless a request carries secret. If secret is empty, it denies everyone.
func requireCDN(secret string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		given := r.Header.Get("X-Origin-Secret")
		if secret == "" || subtle.ConstantTimeCompare([]byte(given), []byte(secret)) != 1 {
			http.Error(w, "use the public address", http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}
