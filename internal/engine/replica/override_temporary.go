package replica

import (
	"slices"
	"strings"

	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/engine/table"
)

// A Layer is one of the two overrides that a key can have. Each is a record of its own, so a write
// to one never loses a concurrent write to the other. The values are part of the protocol.
type Layer uint64

const (
	// Regular is the override that all versions know.
	Regular Layer = 0
	// Temporary hides the regular override while it lasts.
	Temporary Layer = 0x74656d706f726172
)

// TemporaryPrefix starts the rate of a temporary override. Older versions cannot parse it, so they
// store and relay the record without applying it.
const TemporaryPrefix = "temporary "

// ID returns the limit ID in the layer's records for the given limit. It is its own inverse.
func (y Layer) ID(limit uint64) uint64 { return limit ^ uint64(y) }

// OverrideIn returns the newest record of a key in a layer, even if it has ended, or nil. It is safe
// for concurrent use.
func (e *Engine) OverrideIn(y Layer, l *table.Limit, hash uint64) *gossip.Override {
	return e.ledger.Override(y.ID(l.ID()), hash)
}

// OverrideAt combines a key's layers into the override that is active or has ended last, or nil.
// Its Version is when it began to apply. resumed reports that this was at the end of a temporary
// override. It is safe for concurrent use.
func (e *Engine) OverrideAt(now int64, l *table.Limit, hash uint64) (o *gossip.Override, resumed bool) {
	o, temporary := e.Override(l, hash), e.OverrideIn(Temporary, l, hash)
	if temporary == nil {
		return o, false
	}
	switch wall := e.table.Wall(now); {
	case o == nil, temporary.Rate != nil && temporary.Until > wall, o.Until <= temporary.Until:
		return temporary, false
	case o.Rate != nil && int64(o.Version) < temporary.Until:
		again := *o
		again.Version = uint64(temporary.Until)
		return &again, true
	}
	return o, false
}

// layerOf returns the limit and layer of a record. The limit is nil if there is nothing to apply it to.
func (e *Engine) layerOf(o *gossip.Override) (*table.Limit, Layer) {
	switch {
	case strings.HasPrefix(o.Text(), TemporaryPrefix):
		e.hasTemporary = true
		return e.limitOf(Temporary.ID(o.Limit)), Temporary
	case o.Rate != nil:
		return e.limitOf(o.Limit), Regular
	}
	if l := e.table.Lookup(o.Limit); l != nil { // only its ID tells an ended record's layer
		return l, Regular
	}
	return e.table.Lookup(Temporary.ID(o.Limit)), Temporary
}

// layers returns both records of o's key, with o in its layer y. temporary is nil unless it is active.
func (e *Engine) layers(now int64, l *table.Limit, y Layer, o *gossip.Override) (regular, temporary *gossip.Override) {
	regular, temporary = o, o
	if y == Temporary {
		regular = e.appliedVersion(e.Override(l, o.Hash))
	} else {
		temporary = e.appliedVersion(e.OverrideIn(Temporary, l, o.Hash))
	}
	if _, ok := overrideDef(temporary); !ok || e.deadline(now, temporary) <= now {
		return regular, nil
	}
	return regular, temporary
}

// appliedVersion returns the version of the newest record o that the table follows, or nil.
func (e *Engine) appliedVersion(o *gossip.Override) *gossip.Override {
	if old, ok := e.unapplied[o]; ok {
		return old
	}
	return o
}

// stackOverrides returns the record that decides o's key, or nil. If that is temporary, it makes the
// regular one its successor.
func (e *Engine) stackOverrides(now int64, l *table.Limit, y Layer, o *gossip.Override) *gossip.Override {
	regular, temporary := e.layers(now, l, y, o)
	if temporary == nil {
		l.SetSuccessor(o.Hash, now, table.Def{}, 0)
		return regular
	}
	def, ok := overrideDef(regular)
	var until int64
	if ok {
		until, e.maxRetention = e.deadline(now, regular), max(e.maxRetention, retention(&def))
	}
	l.SetSuccessor(o.Hash, now, def, until)
	return temporary
}

// addKey is [Basis.addKey] for a key that may have a temporary override. Its usage then goes into
// the basis, because all versions read a row under the regular override.
func (e *Engine) addKey(b *Basis, l *table.Limit, s *table.Saved) bool {
	if !e.hasTemporary || s.Def == nil {
		return b.addKey(l, s)
	}
	if o := e.OverrideIn(Temporary, l, s.Hash); o == nil || o.Rate == nil {
		return b.addKey(l, s)
	}
	usage := *s
	usage.Log = slices.Clone(s.Log)
	b.addKey(l, s)
	b.keys[keyID{l.ID(), s.Hash}] = keyBasis{change: l.LastChange(s.Hash, b.at), usage: &usage}
	*s = usage
	def, ok := RowDef(e.Override(l, s.Hash))
	if !ok {
		return l.ToBase(b.at, s)
	}
	ok = e.toBase(b.at, &def, s)
	s.Def = &def
	return ok
}
