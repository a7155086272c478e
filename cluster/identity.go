package cluster

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
)

// An address is not an identity: after a member dies, a node of another cluster may get its
// address. So before a node joins through a former member's address, it asks whoever listens
// there whether it belongs to the same cluster. addressed.go protects memberlist's own traffic.

const (
	maxAncestors = 16
	ancestorSize = 8 + 8
)

// ancestor is a process that is or was a member.
type ancestor struct{ start, incarnation uint64 }

// ancestry holds the oldest members that a node has learned of, oldest first. Nodes exchange it
// when they synchronize, so it identifies a cluster even after every process has been replaced.
type ancestry struct {
	mu     sync.Mutex
	oldest []ancestor
}

func (a *ancestry) add(more ...ancestor) {
	a.mu.Lock()
	defer a.mu.Unlock()
	all := append(a.oldest, more...)
	slices.SortFunc(all, func(x, y ancestor) int {
		return cmp.Or(cmp.Compare(x.start, y.start), cmp.Compare(x.incarnation, y.incarnation))
	})
	all = slices.Compact(all)
	a.oldest = all[:min(len(all), maxAncestors)]
}

func (a *ancestry) overlaps(others []ancestor) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.ContainsFunc(others, func(x ancestor) bool { return slices.Contains(a.oldest, x) })
}

func (a *ancestry) encode() (b []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, x := range a.oldest {
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, x.start), x.incarnation)
	}
	return b
}

func decodeAncestors(b []byte) (all []ancestor) {
	for ; len(b) >= ancestorSize && len(all) < maxAncestors; b = b[ancestorSize:] {
		all = append(all, ancestor{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])})
	}
	return all
}

// fingerprint returns a hash of a set of strings that is never zero.
func fingerprint(set ...string) uint64 {
	sum := sha256.Sum256([]byte(strings.Join(slices.Compact(slices.Sorted(slices.Values(set))), "\n")))
	return binary.BigEndian.Uint64(sum[:]) | 1
}

// identityCheck describes the member that a node expects at an address.
//
//	uint64   incarnation of the member
//	uint64   fingerprint of its name
//	uint64   fingerprint of its seeds, or 0 if unknown
//	byte     1 if the address is one of the sender's seeds
//	…        the sender's ancestry
type identityCheck struct {
	incarnation, name, seeds uint64
	viaSeed                  bool
	ancestors                []ancestor
}

const identityCheckFixed = 8 + 8 + 8 + 1

func encodeIdentityCheck(former record, viaSeed bool, own *ancestry) string {
	b := binary.BigEndian.AppendUint64(nil, former.Incarnation)
	b = binary.BigEndian.AppendUint64(b, fingerprint(former.Name))
	b = append(binary.BigEndian.AppendUint64(b, former.seeds), 0)
	if viaSeed {
		b[len(b)-1] = 1
	}
	return string(append(b, own.encode()...))
}

// decodeIdentityCheck requires at least identityCheckFixed bytes.
func decodeIdentityCheck(b []byte) identityCheck {
	return identityCheck{
		incarnation: binary.BigEndian.Uint64(b),
		name:        binary.BigEndian.Uint64(b[8:]),
		seeds:       binary.BigEndian.Uint64(b[16:]),
		viaSeed:     b[24] == 1,
		ancestors:   decodeAncestors(b[identityCheckFixed:]),
	}
}

// sameCluster reports whether this node is the expected member, is in its cluster, or was
// started in its place.
func (c *Cluster) sameCluster(q identityCheck) bool {
	if q.incarnation == c.self.Incarnation || c.delegate.ancestry.overlaps(q.ancestors) {
		return true
	}
	sameName, sameSeeds := q.name == fingerprint(c.self.Name), q.seeds == fingerprint(c.cfg.Join...)
	seedless := !slices.ContainsFunc(c.cfg.Join, func(seed string) bool { return seed != c.self.Addr })
	switch {
	case seedless: // it can only be found by others
		return q.viaSeed || sameName
	case q.viaSeed:
		return sameSeeds || sameName
	}
	// Equal DNS names prove nothing, because each Kubernetes namespace resolves them differently.
	return sameSeeds && !slices.ContainsFunc(c.cfg.Join, isHostName)
}

func isHostName(seed string) bool {
	_, err := netip.ParseAddrPort(seed)
	return err != nil
}

func (c *Cluster) answerIdentityCheck(p preamble, conn net.Conn) {
	a := answerWelcome
	if !c.sameCluster(decodeIdentityCheck([]byte(p.identity))) {
		a = answerOtherCluster
	}
	conn.Write([]byte{byte(a)})
}

// checkIdentity returns nil if this node may join through addr.
func (c *Cluster) checkIdentity(addr string, viaSeed bool) error {
	c.mu.RLock()
	former, known := c.roster.latestAt(addr)
	c.mu.RUnlock()
	switch {
	case !known && viaSeed:
		return nil
	case !known:
		return ErrNotMember
	}
	ctx, cancel := context.WithTimeout(c.ctx, dialTimeout)
	defer cancel()
	conn, err := c.cfg.Transport.Dial(ctx, addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	hello := preamble{
		from: c.self.Incarnation, label: c.cfg.Label, name: c.self.Name, duplex: true,
		identity: encodeIdentityCheck(former, viaSeed, &c.delegate.ancestry),
	}
	_, err = greet(conn, c.wire.links, hello.encode())
	predatesCheck := errors.Is(err, refused{answerWrongIncarnation})
	if predatesCheck && (viaSeed || former.seeds == 0) {
		return nil
	}
	return err
}
