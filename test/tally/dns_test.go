package tally_test

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/stint-go/stint/cluster/memnet"
)

// zone answers every name with the addresses that are listed at the moment.
type zone struct {
	mu       sync.Mutex
	listings []*listing
}

type listing struct {
	ip          netip.Addr
	from, until time.Time // until is zero while the pod runs
}

func (z *zone) list(ip string, from time.Time) *listing {
	z.mu.Lock()
	defer z.mu.Unlock()
	l := &listing{ip: netip.MustParseAddr(ip), from: from}
	z.listings = append(z.listings, l)
	return l
}

func (z *zone) remove(l *listing, at time.Time) {
	z.mu.Lock()
	defer z.mu.Unlock()
	l.until = at
}

func (z *zone) LookupNetIP(_ context.Context, _, host string) (ips []netip.Addr, err error) {
	z.mu.Lock()
	defer z.mu.Unlock()
	now := time.Now()
	for _, l := range z.listings {
		if !now.Before(l.from) && (l.until.IsZero() || now.Before(l.until)) {
			ips = append(ips, l.ip)
		}
	}
	if len(ips) == 0 {
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	return ips, nil
}

func (z *zone) LookupSRV(_ context.Context, _, _, name string) (string, []*net.SRV, error) {
	return "", nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
}

// host is a transport that also resolves names.
type host struct {
	*memnet.Host
	*zone
}
