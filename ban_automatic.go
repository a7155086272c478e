package stint

import (
	"context"
	"time"

	"github.com/stint-go/stint/internal/callopt"
	"github.com/stint-go/stint/internal/engine/mode/fallback"
	"github.com/stint-go/stint/internal/engine/mode/local"
	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/table"
)

// This file applies [Limit.Ban] after a denial.

// A banVerdict is what a denial means for its key's ban.
type banVerdict uint8

const (
	noBan    banVerdict = iota
	startBan            // the key has exceeded its limit
	hadBan              // the store has a ban already, which a denial does not extend
)

// banIfExceeded applies [Limit.Ban] after the denial d of n events, and makes d report the ban. res is the result
// behind d, or zero if a fast path has decided in this node's table.
//
//go:noinline
func (l *Limiter) banIfExceeded(ctx context.Context, key string, n int64, d *Decision, res *op.Result) {
	length := l.state.current.Load().Ban
	if length == 0 {
		return
	}
	if d.Banned { // a denial does not extend a ban
		return
	}
	if callopt.BansNothing(ctx) {
		return
	}

	ctx = context.WithoutCancel(ctx) // disconnecting must not avoid the ban
	peek := l.request(op.Peek, key, n)
	switch l.judgeDenial(ctx, &peek, d, res) {
	case hadBan:
		d.Banned = true
	case startBan:
		d.Banned = l.banAutomatically(ctx, key, length)
	}
	if d.Banned {
		d.Remaining = 0
		d.RetryAfter = max(d.RetryAfter, length)
		d.ResetAfter = max(d.ResetAfter, length)
	}
}

// judgeDenial has the rule for automatic bans: only the key's own takes and settled holds start one, and only once the side that
// decides the key has confirmed it. peek repeats the request that d has denied.
//
// For example, ten valid logins arrive at once under 5/15m, and each holds one event. The sixth is denied, but the other
// five will be refunded, so it starts no ban. Neither does a denial from a copy of the count alone, because a take whose
// response is late counts twice there.
func (l *Limiter) judgeDenial(ctx context.Context, peek *op.Request, d *Decision, res *op.Result) banVerdict {
	s, now := l.state, l.node.now()
	def := s.table.DefFor(peek.Hash, now)
	switch {
	case def.Kind == table.Blocked:
		return noBan
	case !s.inStore() && now < s.bansFullUntil.Load(): // there is no room for the ban, so spare the owner a call
		return noBan
	case d.RetryAfter == Never: // the request is larger than the limit's capacity, whatever the key has used
	case d.Source == SourceFallback && s.fallback.Policy() == fallback.Closed: // that denies every key
		return noBan
	case !def.Slots && l.overflowed(peek.Hash, d.Source, now):
		return noBan
	case l.deniedByHolds(peek, d.Source, res):
		return noBan
	}
	if l.hasGrace(ctx, peek.Key) {
		return noBan
	}
	return l.confirmDenial(ctx, peek, d.Source, res)
}

// deniedByHolds reports whether open holds may be all that has denied req. Slots are always held, so exceeding them is
// final. It asks no owner or store.
func (l *Limiter) deniedByHolds(req *op.Request, source Source, res *op.Result) bool {
	switch {
	case res.Exhausted: // the owner has ruled that out, and this node's replica may still lack the usage
		return false
	case req.Limit.Def().Slots:
		return false
	case !req.Limit.ExpectsHolds():
		return false
	case l.state.inStore() && source != SourceFallback: // the table can lack the usage behind that denial for good
		return res.OpenHolds
	}
	// If the table allows req, the holds have ended since the denial, or an owner's denial has overtaken them.
	n := l.node
	n.mu.Lock()
	defer n.mu.Unlock()
	return !n.local.ExhaustedLocked(n.now(), req)
}

// banAutomatically bans key for length, and reports whether there was room for that.
//
// A node has at most MaxKeys/8 automatic bans at a time. Except in local mode, it also has at most 50,000,
// including those that ended within 2 × PartitionMemory. Further keys are denied but not banned. The same
// bounds apply when stint replay runs a log.
func (l *Limiter) banAutomatically(ctx context.Context, key string, length time.Duration) bool {
	n, s := l.node, l.state
	req := l.request(op.Ban, key, 0)
	req.TTL = int64(length)
	stored, needsCopy := l.banInStore(ctx, &req)
	if !needsCopy {
		return stored
	}
	if n.now() < s.bansFullUntil.Load() { // there was no room less than a second ago
		return stored
	}

	label := local.Label(req.Key, s.hidden.Load())
	var err error
	n.withEngine(func(now int64) { err = n.engine.BanAutomatically(now, req.Limit, req.Hash, label, now+req.TTL) })
	if err == nil {
		return true
	}
	now := n.now()
	// There is no room for the ban. Stop trying for a second, so that a flood of denials does not contend for the
	// node's lock. Warn only at the start of a flood.
	lastFull := s.bansFullUntil.Swap(now + int64(time.Second))
	firstFlood := lastFull == 0
	lastFloodEnded := now-lastFull > int64(time.Minute)
	if firstFlood || lastFloodEnded {
		n.cfg.Logger.Warn("too many automatic bans: denying further keys without banning them", "limit", s.name)
	}
	return stored
}
