package setting

import "net/netip"

// UnixSocket names a proxy that connects over a Unix socket, and so has no address. nginx uses the same word.
const UnixSocket = "unix:"

// Network parses a network or a single address. IPv4-mapped addresses become IPv4.
func Network(text string) (netip.Prefix, bool) {
	if addr, err := netip.ParseAddr(text); err == nil && addr.Zone() == "" {
		addr = addr.Unmap()
		return netip.PrefixFrom(addr, addr.BitLen()), true
	}
	network, err := netip.ParsePrefix(text)
	if err != nil {
		return netip.Prefix{}, false
	}
	if addr := network.Addr(); addr.Is4In6() && network.Bits() >= 96 {
		network = netip.PrefixFrom(addr.Unmap(), network.Bits()-96)
	}
	return network.Masked(), true
}

// NetworkOf returns the IPv4 /24 or IPv6 /48 that contains client, which must not be IPv4-mapped.
// Those are the smallest networks that the internet routes.
func NetworkOf(client netip.Addr) netip.Prefix {
	if client.Is4() {
		return netip.PrefixFrom(client, 24).Masked()
	}
	return netip.PrefixFrom(client, 48).Masked()
}

// EnclosingNetwork returns [NetworkOf] for the address or network in text. It reports false if text is
// neither, or spans several such networks.
func EnclosingNetwork(text string) (netip.Prefix, bool) {
	given, ok := Network(text)
	network := NetworkOf(given.Addr())
	return network, ok && given.Bits() >= network.Bits()
}
