package httplimit

import "net/netip"

// cutIPv4 parses the usual form of a client, a.b.c.d with an optional numeric port, in one pass. host
// is the address as [netip.Addr.String] spells it. It is empty for any other text, which may still be
// an address.
func cutIPv4(text string) (addr netip.Addr, host string) {
	var octets [4]byte
	field := 0            // the index of the octet that is being read
	var digits, value int // of that octet so far
	end := 0              // of the address in text
	for ; end < len(text) && text[end] != ':'; end++ {
		switch c := text[end]; {
		case isDigit(c):
			leadingZero := digits > 0 && value == 0
			value = 10*value + int(c-'0')
			digits++
			if leadingZero || value > 255 {
				return netip.Addr{}, ""
			}
		case c == '.' && digits > 0 && field < 3:
			octets[field] = byte(value)
			field++
			digits = 0
			value = 0
		default:
			return netip.Addr{}, ""
		}
	}
	emptyPort := end == len(text)-1
	if field < 3 || digits == 0 || emptyPort {
		return netip.Addr{}, ""
	}
	for i := end + 1; i < len(text); i++ {
		if !isDigit(text[i]) {
			return netip.Addr{}, ""
		}
	}
	octets[3] = byte(value)
	return netip.AddrFrom4(octets), text[:end]
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }
