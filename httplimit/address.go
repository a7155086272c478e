package httplimit

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// AddressOptions say how Address finds the client. The zero value trusts nobody.
type AddressOptions struct {
	// Trusted are the networks of your own proxies, such as 10.0.0.0/8. Only what they
	// say about whom they speak for is read.
	Trusted []netip.Prefix
	// TrustLocal trusts peers that have no IP address: those of a Unix socket.
	TrustLocal bool
	// Header is where the trusted proxies say it: "X-Forwarded-For" (default),
	// "Forwarded" (RFC 7239), or another with the form of the first, such as
	// "X-Real-IP". Only this one is read: a proxy passes on, as the client sent it, what
	// it does not write itself.
	Header string
	// IPv6Bits is how much of an IPv6 address is one client. Default 64, the least that
	// a client is given; up to 128.
	IPv6Bits int
}

const forwardedFor, forwarded = "X-Forwarded-For", "Forwarded"

// Address counts by the client's address: the peer's, or if that is a trusted proxy, the last
// one in the header that is not a trusted proxy's. The entries before that one are the
// client's to forge and are never read. Where an entry cannot be read, as one that hides its client
// ("unknown", "_hidden"), the proxy that wrote it counts as the client.
//
// An IPv4 address mapped into IPv6 is the IPv4 address. Ports and zones do not matter. A peer
// without an address, of a Unix socket, counts as what its RemoteAddr says.
func Address(o AddressOptions) (Key, error) {
	a, err := o.compile()
	if err != nil {
		return Key{}, err
	}
	return KeyFunc(false, a.key), nil
}

// ClientAddress finds the whole address that Address counts by, whatever IPv6Bits says. It is
// not valid where the peer has none.
func ClientAddress(o AddressOptions) (func(r *http.Request) netip.Addr, error) {
	a, err := o.compile()
	if err != nil {
		return nil, err
	}
	return a.client, nil
}

func (o AddressOptions) compile() (*addressed, error) {
	a := addressed{trusted: slices.Clone(o.Trusted), local: o.TrustLocal, bits: o.IPv6Bits}
	var faults []error
	fault := func(format string, args ...any) {
		faults = append(faults, fmt.Errorf("AddressOptions: "+format, args...))
	}
	for i, p := range a.trusted {
		switch {
		case !p.IsValid():
			fault("Trusted[%d] is not a valid network: use a prefix such as netip.MustParsePrefix(\"10.0.0.0/8\")", i)
		case p.Addr().Is4In6() && p.Bits() >= 96:
			a.trusted[i] = netip.PrefixFrom(p.Addr().Unmap(), p.Bits()-96)
		}
	}
	if a.bits == 0 {
		a.bits = 64
	}
	if a.bits < 1 || a.bits > 128 {
		fault("IPv6Bits is %d: use 1 to 128, or 0 for 64", o.IPv6Bits)
	}
	if a.header = http.CanonicalHeaderKey(o.Header); a.header == "" {
		a.header = forwardedFor
	}
	if strings.ContainsAny(o.Header, " \t\r\n:,") {
		fault("Header is %q: use the name of a header, such as %s", o.Header, forwardedFor)
	}
	if err := errors.Join(faults...); err != nil {
		return nil, err
	}
	return &a, nil
}

func mustAddress(o AddressOptions) Key {
	k, err := Address(o)
	if err != nil {
		panic(err) // only options of our own come here
	}
	return k
}

// addressed finds clients by their addresses.
type addressed struct {
	trusted []netip.Prefix
	local   bool
	header  string // canonical
	bits    int
}

func (a *addressed) key(r *http.Request) (string, bool) {
	client := a.client(r)
	switch {
	case !client.IsValid():
		return r.RemoteAddr, r.RemoteAddr != ""
	case client.Is6() && a.bits < 128:
		network, _ := client.Prefix(a.bits) // bits are in range
		return network.String(), true
	}
	return client.String(), true
}

// client is whose request it is; not valid if that is a peer without an address.
func (a *addressed) client(r *http.Request) netip.Addr {
	client := peer(r.RemoteAddr)
	if !a.trusts(client) {
		return client
	}
	lines := r.Header[a.header]
	for i := len(lines) - 1; i >= 0; i-- { // each proxy adds its entry at the end
		for rest, more := lines[i], true; more; {
			var entry string
			if entry, rest, more = a.last(rest); entry == "" {
				continue // of no meaning in a list
			}
			next := a.parse(entry)
			if !next.IsValid() {
				return client
			}
			if client = next; !a.trusts(client) {
				return client
			}
		}
	}
	return client
}

// last cuts the last entry off a line. more says that something is before it.
func (a *addressed) last(line string) (entry, before string, more bool) {
	if a.header == forwarded {
		return lastElement(line)
	}
	i := strings.LastIndexByte(line, ',')
	return strings.TrimSpace(line[i+1:]), line[:max(i, 0)], i >= 0
}

func (a *addressed) parse(entry string) netip.Addr {
	if a.header == forwarded {
		return forwardedAddress(entry)
	}
	return hostAddress(entry)
}

func (a *addressed) trusts(addr netip.Addr) bool {
	if !addr.IsValid() {
		return a.local
	}
	for _, p := range a.trusted {
		if p.Contains(addr) {
			return true
		}
	}
	return false
}

// peer reads the address of an http.Request.
func peer(remote string) netip.Addr {
	if ap, err := netip.ParseAddrPort(remote); err == nil {
		return plain(ap.Addr())
	}
	return hostAddress(remote)
}

// plain is an address without zone, and as IPv4 if it is that.
func plain(addr netip.Addr) netip.Addr { return addr.Unmap().WithZone("") }
