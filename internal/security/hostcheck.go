package security

import (
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// A HostList holds the host names that browsers may use. IP addresses and localhost are always
// allowed, because no page controls what they resolve to.
//
// The list protects an unauthenticated HTTP server from DNS rebinding, in which a web page points
// its own host name at a private address. It covers /metrics and the HTTP ports of stint ratelimit,
// but not health checks or static files.
type HostList []string

var validPattern = regexp.MustCompile(`^(\*|[a-z0-9_-]+)(\.[a-z0-9_-]+)*$`)

// ParseHosts returns a list of patterns: a name, *.domain, or * for any name. Ports are ignored.
func ParseHosts(patterns []string) (HostList, error) {
	var list HostList
	for _, pattern := range patterns {
		name := hostname(strings.TrimSpace(pattern))
		if name == "" || isAddress(name) || isAddress(pattern) {
			continue
		}
		if !validPattern.MatchString(name) {
			return nil, fmt.Errorf("%q is not a host name: use a form such as stint.example.com or *.example.com", pattern)
		}
		list = append(list, name)
	}
	return list, nil
}

// Allows reports whether r may be served. Clients other than browsers may use any name. So may
// browsers over TLS, where they have checked the name against the certificate.
func (l HostList) Allows(r *http.Request) bool {
	if r.TLS != nil || !fromBrowser(r.Header) {
		return true
	}
	name := hostname(r.Host)
	matches := func(pattern string) bool {
		suffix, wildcard := strings.CutPrefix(pattern, "*")
		return name == pattern || wildcard && strings.HasSuffix(name, suffix)
	}
	return isAddress(name) || matches("localhost") || matches("*.localhost") || slices.ContainsFunc(l, matches)
}

// fromBrowser reports whether a browser sent h. Every write by a page has an Origin. A read over
// plain HTTP has neither that nor Sec-Fetch-Site, which leaves User-Agent, and Priority for
// browsers that let a page replace User-Agent. If such a browser sends no Priority, it is not
// recognized, so a page in it can read from a daemon without tokens. The page still cannot write.
//
// Sec-Fetch-Mode and "Mozilla" prove nothing: Node.js sends the first and PowerShell the second.
func fromBrowser(h http.Header) bool {
	return h["Origin"] != nil || h["Sec-Fetch-Site"] != nil || h["Priority"] != nil || strings.Contains(h.Get("User-Agent"), "Gecko")
}

func hostname(hostport string) string {
	return strings.ToLower(strings.TrimSuffix((&url.URL{Host: hostport}).Hostname(), "."))
}

func isAddress(name string) bool {
	_, err := netip.ParseAddr(name)
	return err == nil
}
