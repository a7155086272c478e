package mistake

import (
	"net/netip"
	"slices"
	"strings"
)

// A Request gives access to the header lines of a request on any transport.
type Request interface {
	Header(canonicalName string) []string
}

// Headers makes a [Request] of an http.Header.
type Headers map[string][]string

// Header returns the lines of a header.
func (h Headers) Header(canonicalName string) []string { return h[canonicalName] }

// A diagnosis ignores a header with more lines or a longer line than these. A caller can send a megabyte with each
// denied request, and must not make the node read it.
const maxLines, maxLine = 16, 1024

// TooLarge reports whether the lines of a header are too many or too long to examine.
func TooLarge(lines []string) bool {
	return len(lines) > maxLines || slices.ContainsFunc(lines, func(line string) bool { return len(line) > maxLine })
}

// lines returns the lines of a header, or nil if it is too large to examine.
func lines(r Request, name string) []string {
	if all := r.Header(name); !TooLarge(all) {
		return all
	}
	return nil
}

// FirstLine returns the first line of a header, or "" if the header is missing or too large to examine.
func FirstLine(r Request, name string) string {
	if all := lines(r, name); len(all) > 0 {
		return all[0]
	}
	return ""
}

// maxHops is the most entries that are read from one header.
const maxHops = 16

// claimedClient returns the address that counted says it forwards r for, or the zero Addr. relayed
// is whether counted was itself read from a header. The result may be forged.
func claimedClient(r Request, counted netip.Addr, relayed bool) netip.Addr {
	var inner []netip.Addr // the proxies between counted and the service
	for _, name := range [...]string{"X-Forwarded-For", "Forwarded", "X-Real-Ip", "Fly-Client-Ip"} {
		chain := addresses(r, name)
		if i := slices.Index(chain, counted); i >= 0 {
			inner = append(inner, chain[i:]...)
			chain = chain[:i]
		} else if relayed {
			continue // an inner proxy may have overwritten this header
		}
		if len(chain) > 0 {
			firstPublic := slices.IndexFunc(chain, func(a netip.Addr) bool { return !IsInternal(a) })
			return chain[max(firstPublic, 0)]
		}
	}
	// A CDN's own header survives a load balancer that overwrites the chain.
	var claimed netip.Addr
	for _, name := range [...]string{"Cf-Connecting-Ip", "True-Client-Ip", "Fastly-Client-Ip", "X-Azure-Socketip", "Cloudfront-Viewer-Address"} {
		for _, addr := range addresses(r, name) {
			if addr == counted {
				return netip.Addr{}
			}
			if !slices.Contains(inner, addr) {
				claimed = addr
			}
		}
	}
	return claimed
}

// addresses returns the addresses in a header. It is lenient, because they never become keys.
func addresses(r Request, name string) (all []netip.Addr) {
	hops := 0
	for _, line := range lines(r, name) {
		for entry := range strings.SplitSeq(line, ",") {
			if hops++; hops > maxHops {
				return all
			}
			switch name {
			case "Forwarded":
				_, entry, _ = strings.Cut(strings.ToLower(entry), "for=")
				entry, _, _ = strings.Cut(entry, ";")
			case "Cloudfront-Viewer-Address":
				entry = withoutPort(entry)
			}
			const wrapping = " \t\"[]"
			addr, err := netip.ParseAddr(strings.Trim(entry, wrapping))
			if err != nil {
				addr, err = netip.ParseAddr(strings.Trim(withoutPort(entry), wrapping))
			}
			if err == nil {
				all = append(all, unwrap(addr))
			}
		}
	}
	return all
}

func withoutPort(entry string) string { return entry[:max(strings.LastIndexByte(entry, ':'), 0)] }

var translated = netip.MustParsePrefix("64:ff9b::/47") // both NAT64 prefixes

// unwrap returns addr in the form in which it would be counted.
func unwrap(addr netip.Addr) netip.Addr {
	if translated.Contains(addr) {
		return netip.AddrFrom4([4]byte(addr.AsSlice()[12:]))
	}
	return addr.Unmap().WithZone("")
}

// isProbe reports whether r calls itself a health check. Those often bypass the proxy, from many addresses.
func isProbe(r Request) bool {
	agent := strings.ToLower(FirstLine(r, "User-Agent"))
	return slices.ContainsFunc([]string{"health", "probe", "googlehc", "uptime", "pingdom"}, func(word string) bool {
		return strings.Contains(agent, word)
	})
}

// sharedSpace is used for pods and load balancers by several clouds (RFC 6598).
var sharedSpace = netip.MustParsePrefix("100.64.0.0/10")

// IsInternal reports whether addr cannot be a client on the internet. The zero Addr is a local socket.
func IsInternal(addr netip.Addr) bool {
	return !addr.IsValid() || addr.IsPrivate() || addr.IsLoopback() || addr.IsLinkLocalUnicast() || sharedSpace.Contains(addr)
}

// forwardsForAnother reports whether r names anyone but proxy, even in an obfuscated form.
func forwardsForAnother(r Request, proxy netip.Addr) bool {
	for _, name := range [...]string{"X-Forwarded-For", "Forwarded", "X-Real-Ip"} {
		for _, line := range lines(r, name) {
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
