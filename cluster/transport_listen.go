package cluster

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/stint-go/stint/internal/validate"
)

// listen binds the same port for streams and packets. For port 0, it retries until it
// finds a port that is free for both.
func listen(t Transport, bind string) (net.Listener, net.PacketConn, error) {
	host, port, err := net.SplitHostPort(bind)
	if err != nil {
		return nil, nil, err
	}
	tries := 1
	if port == "0" || port == "" {
		tries = 20
	}
	for ; ; tries-- {
		ln, err := t.Listen(net.JoinHostPort(host, port))
		if err != nil {
			return nil, nil, fmt.Errorf("listening for streams on %s: %w: use an address of this machine and a free port, or port 0 for any", bind, err)
		}
		at, err := addrPortOf(ln.Addr())
		if err != nil {
			ln.Close()
			return nil, nil, err
		}
		pc, err := t.ListenPacket(net.JoinHostPort(host, fmt.Sprint(at.Port())))
		if err == nil {
			return ln, pc, nil
		}
		ln.Close()
		if tries <= 1 {
			return nil, nil, fmt.Errorf("listening for packets on %s, port %d: %w: use another port, free for TCP and UDP", bind, at.Port(), err)
		}
	}
}

// advertised returns the address to announce to peers: the configured one, or else the
// bound one, or else the one that pick returns. The result is never unspecified.
func advertised(names Resolver, configured string, bound netip.AddrPort, pick func() netip.Addr) (netip.AddrPort, error) {
	host, port := "", bound.Port()
	if configured != "" {
		host = strings.Trim(configured, "[]")
		if h, p, err := net.SplitHostPort(configured); err == nil {
			n, err := net.DefaultResolver.LookupPort(context.Background(), "tcp", p)
			if err != nil {
				return netip.AddrPort{}, validate.Field("Advertise", "%q: %w", configured, err)
			}
			host = h
			if n != 0 {
				port = uint16(n)
			}
		}
	}
	var ip netip.Addr
	switch {
	case host != "":
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		ips, err := resolve(ctx, names, host)
		if err != nil {
			return netip.AddrPort{}, validate.Field("Advertise", "%q: %w", configured, err)
		}
		ip = ips[0]
	case bound.Addr().IsUnspecified():
		ip = pick()
	default:
		ip = bound.Addr()
	}
	if ip.IsUnspecified() || ip.Zone() != "" {
		return netip.AddrPort{}, validate.Field("Advertise", "%s is not reachable by peers: use a specific address of this machine", ip)
	}
	return netip.AddrPortFrom(ip, port), nil
}

func addrPortOf(a net.Addr) (netip.AddrPort, error) {
	ap, err := netip.ParseAddrPort(a.String())
	if err != nil {
		return ap, fmt.Errorf("the transport's address %s is not ip:port: %w", a, err)
	}
	return netip.AddrPortFrom(ap.Addr().Unmap(), ap.Port()), nil
}
