package stint

import (
	"slices"
	"time"

	"github.com/stint-go/stint/gossip/update"
	"github.com/stint-go/stint/internal/engine/replica"
	"github.com/stint-go/stint/internal/engine/sample"
	"github.com/stint-go/stint/internal/text/redact"
)

// This file has [Node.TopDenied], the sampling of decisions behind it, and the hiding of secret keys in it.

// A DeniedKey is an entry in the result of [Node.TopDenied].
type DeniedKey struct {
	Limit string // the limit's name, or its text if it has none
	Key   string // truncated to 128 bytes, or a digest after [Limiter.HideKeys]
	// Events estimates the events (not takes) that this node denied in the last Within, and
	// Error is its margin. The count is exact below 15,000 denials per second and a few
	// hundred denied keys.
	Events, Error int64
	Within        time.Duration // one to two minutes, or the age of the node
}

// TopDenied returns the keys that this node has denied most, in descending order. It returns
// no more than most keys, and never more than 1,024. It includes what dry runs would have denied.
//
// Denials are sampled into a fixed-size sketch, so the cost does not depend on traffic or on
// the number of keys. The sketch retains any key with more than 1/500 of all denials.
func (n *Node) TopDenied(most int) []DeniedKey {
	if most <= 0 {
		return nil
	}
	items, within := n.sampler.Top(n.now(), most)
	names := make(map[uint32]string)
	for _, s := range n.limits.all() {
		names[s.number] = s.name
	}
	top := make([]DeniedKey, len(items))
	for i, it := range items {
		top[i] = DeniedKey{Limit: names[it.Limit], Key: it.Name, Events: it.Events, Error: it.Error, Within: within}
	}
	return top
}

// keyHost implements keyform.Node, through which an operator's tools look up denied keys, bans and overrides,
// without adding methods to Node.
type keyHost struct{ node *Node }

func (h keyHost) Denied(limit string) []string {
	if s := h.node.limits.named(limit); s != nil {
		return h.node.sampler.Keys(s.number)
	}
	return nil
}

func (h keyHost) HasUsage(limit, key string) bool {
	s := h.node.limits.named(limit)
	return s != nil && h.node.table.KeptUsage(s.table, s.table.Hash(key), h.node.now()) > 0
}

func (h keyHost) Override(limit, key string, temporary bool) (until time.Time, found bool) {
	s := h.node.limits.named(limit)
	layer := replica.Regular
	if s == nil {
		return until, false
	}
	if temporary {
		layer = replica.Temporary
	}
	o := h.node.engine.OverrideIn(layer, s.table, s.table.Hash(key))
	found = h.node.activeRate(o) != nil
	if found && o.Until != update.Permanent {
		until = time.Unix(0, o.Until).UTC()
	}
	return until, found
}

// HideKeys declares that the limit's keys may be credentials. From then on, [Node.TopDenied] on
// this node reports a digest in place of each key that is not an IP address or a digest already.
// Counts, bans and overrides keep their keys, and recently denied ones stay in memory, so that an admin can
// act on their digests. The middleware calls it for secret keys.
func (l *Limiter) HideKeys() {
	if l.err == nil && !l.state.hidden.Load() {
		l.state.hidden.Store(true)
	}
}

// HideKeys is [Limiter.HideKeys] for the limit l. Prefer a Limiter that you create once; see [Node].
func (n *Node) HideKeys(l Limit) { n.limits.limiter(l).HideKeys() }

// ShownKey (for adapter authors) returns key as a log may show it: as a digest if [Node.TopDenied] would
// hide it for l.
func (n *Node) ShownKey(key string, l Limit) string {
	if s := n.limits.named(l.displayName()); s != nil && !redact.IsLabel(key) {
		return s.shown(key)
	}
	return key
}

// shown returns key as statistics may show it.
func (s *limitState) shown(key string) string {
	if s.hidden.Load() {
		return redact.Key(key)
	}
	return key
}

// sample offers a decision on n events to the sampler. Limiter.take inlines it by hand.
func (l *Limiter) sample(hash uint64, key string, now, n int64, d *Decision) {
	if l.node.sampler.Selects(hash, now, n, d.OK) {
		recordSample(&l.node.sampler, l, key, now, n, d)
	}
}

// recordSample records a decision that the sampler has selected.
//
//go:noinline
func recordSample(sampler *sample.Sampler, l *Limiter, key string, now, n int64, d *Decision) {
	s := l.state
	if change := s.changedByUse.Load(); change != nil {
		l.checkOneRate(change, now)
	}
	if !d.OK {
		sampler.Denied(now, s.number, s.table.Hash(key), key, s.shown(key), n)
		return
	}
	weight := sampler.Allowed(now)     // the number of takes that this sample stands for
	capacity := s.current.Load().Burst // a window's Burst equals its Events
	if s.table.HasOverrides() {
		if own := l.node.keyRate(s.table, s.table.Hash(key)); own != nil {
			capacity = own.Burst
		}
	}
	if capacity > 0 {
		i, _ := slices.BinarySearch(leftBounds[:], min(float64(d.Remaining)/float64(capacity), 1))
		s.left[i].Add(weight)
	}
}

var leftBounds = [...]float64{0, 0.05, 0.1, 0.25, 0.5, 0.75, 0.9, 1}
