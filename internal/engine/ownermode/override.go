package ownermode

import (
	"context"

	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/engine"
	"github.com/stint-go/stint/internal/engine/op"
)

// An overrideRecord is an override with its rate as text, which is empty for a removal.
type overrideRecord struct {
	gossip.Override
	rate string
}

// OverrideChanged sends a key's override to its owner, so that this node's next take is decided
// under it. The request only overtakes the log, which delivers the override in any case.
func (l *Limit) OverrideChanged(ctx context.Context, y engine.Layer, key string, hash uint64) {
	o := l.c.x.Engine.OverrideIn(y, l.handle, hash)
	if o == nil {
		return
	}
	code := opOverride
	if y == engine.Temporary {
		code = opTemporary
	}
	batch := [1]call{l.newCall(code, &op.Request{Limit: l.handle, Key: key, Hash: hash})}
	batch[0].override = &overrideRecord{*o, o.Text()}
	_, _ = l.c.dispatch(ctx, batch[:])
}
