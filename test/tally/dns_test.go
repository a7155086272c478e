package tally_test

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/stint-go/stint/cluster/memnet"
)

// zone answers every name with the addresses that are listed at the moment, or that were when its
// cache was filled. All pods share the cache, which also keeps an empty answer.
type zone struct {
	mu       sync.Mutex
	listings []*listing

	cached   []netip.Addr
	cachedAt time.Time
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

func (z *zone) lookUp(ttl time.Duration) []netip.Addr {
	z.mu.Lock()
	defer z.mu.Unlock()
	if now := time.Now(); now.Sub(z.cachedAt) >= ttl {
		z.cached, z.cachedAt = nil, now
		for _, l := range z.listings {
			if !now.Before(l.from) && (l.until.IsZero() || now.Before(l.until)) {
				z.cached = append(z.cached, l.ip)
			}
		}
	}
	return slices.Clone(z.cached)
}

func (h host) LookupNetIP(_ context.Context, _, name string) ([]netip.Addr, error) {
	ips := h.lookUp(h.ttl)
	if len(ips) == 0 {
		return nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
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
	ttl time.Duration
}
