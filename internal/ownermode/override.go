package ownermode

import (
	"context"

	"github.com/stint-go/stint/gossip"
)

// An overrideRecord is an override with its rate as text, which is empty for a removal.
type overrideRecord struct {
	gossip.Override
	rate string
}

// OverrideChanged sends a key's override to its owner, so that this node's next take is decided
// under it. The request only overtakes the log, which delivers the override in any case.
func (l *Limit) OverrideChanged(ctx context.Context, key string, hash uint64) {
	l.fallback.OverrideChanged(ctx, key, hash)
	if o := l.c.cfg.Engine.Override(l.handle, hash); o != nil {
		batch := [1]Call{{Op: opOverride, Limit: l, Key: key, Hash: hash, override: &overrideRecord{*o, o.Text()}}}
		batch[0].prepare(l.c.cfg.Now())
		_, _ = l.c.dispatch(ctx, batch[:])
	}
}
