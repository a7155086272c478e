package stint

import "github.com/stint-go/stint/internal/redact"

// HideKeys declares that the limit's keys may be credentials. From then on, [Node.TopDenied] on
// this node reports a digest in place of each key that is not an IP address or a digest already.
// Counts, bans and overrides keep their keys. The middleware calls it for secret keys.
func (l *Limiter) HideKeys() {
	if l.err == nil && !l.state.hidden.Load() {
		l.state.hidden.Store(true)
	}
}

// HideKeys is [Limiter.HideKeys] for l.
func (n *Node) HideKeys(l Limit) { n.limits.limiter(l).HideKeys() }

// ShownKey returns key as a log may show it: as a digest if [Node.TopDenied] would hide it for l.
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
