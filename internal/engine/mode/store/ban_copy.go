package store

import (
	"context"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/stint-go/stint/internal/engine/op"
)

const (
	// banCheckInterval is how often the flusher compares ban copies with the backend.
	banCheckInterval = 5 * time.Second
	// bansPerCheck bounds the copies of one limit in that call. Further ones get their turn at random.
	bansPerCheck = 100
)

// banCopies are the bans in the table of a node without gossip that the backend has too. Other nodes can lift or
// shorten such a ban only in the backend, so each request first compares the copy with it, and the flusher does so
// for keys without requests. The node keeps the copy to list the ban, and to enforce it while the backend fails.
//
// A ban is no copy if the backend never got it or may have lost it, or if it comes from the state file. Only this
// node can lift such a ban, because the backend cannot say whether another node has.
//
// If the backend no longer has a copy's ban, and has lost no data, another node must have lifted it.
type banCopies struct {
	mu     sync.Mutex // acquired before the engine's lock
	byHash map[uint64]banCopy
	active int // their number when expired ones were last removed
}

type banCopy struct {
	key             string
	storedAt, until int64
	losses          int64 // of the backend, at storedAt
	hidden          bool  // see op.Request
}

func (b *banCopies) add(hash uint64, c banCopy) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.byHash == nil {
		b.byHash = make(map[uint64]banCopy)
	}
	if len(b.byHash) > 2*b.active { // scanning only when the map has doubled keeps the cost per ban constant
		maps.DeleteFunc(b.byHash, func(_ uint64, old banCopy) bool { return old.until <= c.storedAt })
		b.active = len(b.byHash)
	}
	b.byHash[hash] = c
}

func (b *banCopies) remove(hash uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.byHash, hash)
}

// endsSooner reports whether the backend's ban is shorter than c, apart from the time that the calls took.
func (c *banCopy) endsSooner(now int64, stored *op.Result) bool {
	return !stored.Banned || stored.RetryAfter <= c.until-now-int64(time.Second)
}

// some returns up to bansPerCheck active copies.
func (b *banCopies) some(now int64) (hashes []uint64, copies []banCopy) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for hash, c := range b.byHash {
		if c.until <= now {
			delete(b.byHash, hash)
			continue
		}
		hashes, copies = append(hashes, hash), append(copies, c)
		if len(copies) == bansPerCheck {
			break
		}
	}
	return hashes, copies
}

// keepBanCopy notes that the backend has the ban of req too.
func (l *Limit) keepBanCopy(ctx context.Context, req *op.Request) {
	if losses, known := l.c.dataLosses(ctx); known {
		now := l.c.executor.Now()
		l.banCopies.add(req.Hash, banCopy{key: strings.Clone(req.Key), storedAt: now, until: now + req.TTL, losses: losses, hidden: req.Hidden})
	}
}

// checkBanCopies refreshes the copies whose ban has changed in the backend. Its own call bypasses
// [Coordinator.Call], so that a node with a long ban can still become idle.
func (l *Limit) checkBanCopies(ctx context.Context) {
	now := l.c.executor.Now()
	hashes, copies := l.banCopies.some(now)
	if len(copies) == 0 || l.c.state().Open() || !l.policy.Load().Strict {
		return
	}
	peeks := make([]BackendRequest, len(copies))
	for i, hash := range hashes {
		peeks[i].Request = op.Request{Kind: op.Peek, Limit: l.handle, Key: copies[i].key, Hash: hash}
		peeks[i].Spec = l.specFor(l.policy.Load(), hash)
	}

	stored := make([]op.Result, len(peeks))
	callCtx, cancel := l.c.withTimeout(ctx, l.c.timeoutFor(ctx))
	defer cancel()
	if err := l.c.cfg.Backend.Decide(callCtx, peeks, stored); err != nil {
		l.c.trackLateCall(err)
		return
	}
	for i := range peeks {
		if copies[i].endsSooner(now, &stored[i]) {
			l.RefreshBan(ctx, &peeks[i].Request)
		}
	}
}

// RefreshBan lifts or shortens the copy of a key's ban if another node has done that in the backend. The table
// then decides req, as it does if the backend fails. An eviction of the backend's key looks like a lifted ban.
func (l *Limit) RefreshBan(ctx context.Context, req *op.Request) {
	x, b := l.c.executor, &l.banCopies
	if l.c.gossips() || !x.Table.HasBans() {
		return
	}

	b.mu.Lock()
	c, isCopy := b.byHash[req.Hash]
	b.mu.Unlock()
	if !isCopy {
		return
	}

	now := x.Now()
	p := l.policyFor(req.Hash, now)
	if c.until <= now || p.constant {
		return
	}
	var res [1]op.Result
	if l.c.send(ctx, []BackendRequest{l.syncRequest(&p, req.Key, req.Hash)}, res[:]) != nil || !c.endsSooner(now, &res[0]) {
		return
	}

	ban := op.Request{Kind: op.Ban, Limit: l.handle, Key: req.Key, Hash: req.Hash, Hidden: c.hidden}
	if res[0].Banned {
		ban.TTL = res[0].RetryAfter
	}

	// A backend that restarts quickly fails no call, so only asking tells a lost ban from a lifted one.
	losses, known := l.c.dataLosses(ctx)
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case !known || b.byHash[req.Hash] != c: // another call has changed it
	case losses != c.losses: // the backend may have lost the ban, so it stays in the table and is no copy any more
		delete(b.byHash, req.Hash)
	default:
		c.until = now + ban.TTL
		b.byHash[req.Hash] = c
		_ = x.Do(&ban, new(op.Result)) // cannot fail
	}
}

// dataLosses asks how often the backend has lost data. One that refuses to say counts as never losing any.
func (c *Coordinator) dataLosses(ctx context.Context) (losses int64, known bool) {
	ctx, cancel := c.withTimeout(context.WithoutCancel(ctx), c.timeoutFor(ctx))
	defer cancel()
	losses, err := c.cfg.Backend.DataLosses(ctx)
	return losses, err == nil || refusal(err)
}
