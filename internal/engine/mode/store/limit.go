package store

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/stint-go/stint/internal/engine/mode/fallback"
	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/table"
)

// A Policy is the part of a limit's definition that strict mode uses.
type Policy struct {
	Burst  int64
	Near   float64
	Strict bool
	Bans   bool // a denial bans, so one node's unused lease must not cause it at another
	Spec   any  // the full definition, passed to the Backend

	// KeySpec, if not nil, returns the Spec of a key that may have an override.
	KeySpec func(hash uint64) any

	// Set by policyFor.
	source   *Policy // the limit's, of which this is a copy
	def      *table.Def
	until    int64 // when def ends
	constant bool  // an override or a pause allows or denies everything, so the table decides
}

// A Limit is the strict-mode state of one named limit. It outlives changes of the
// definition, including changes of mode. It is safe for concurrent use.
type Limit struct {
	c        *Coordinator
	handle   *table.Limit // counts the cluster's usage
	fallback *fallback.Limit
	policy   atomic.Pointer[Policy]
	pending  pendingSet
	listed   bool // in c.limits; guarded by c.mu

	conversions  conversionSet
	recheckUntil atomic.Int64
	cache        cache
	cached       atomic.Bool // the cache has been used
}

// Bind returns new state for a limit of the table. Call SetPolicy before using it.
func (c *Coordinator) Bind(handle *table.Limit, f *fallback.Limit) *Limit {
	return &Limit{c: c, handle: handle, fallback: f}
}

// SetPolicy applies a new definition.
func (l *Limit) SetPolicy(p Policy) {
	if old := l.policy.Load(); old != nil && l.Paused() { // for keys with an override
		p.Near, p.Bans = old.Near, old.Bans
	}
	l.policy.Store(&p)
	l.c.mu.Lock()
	defer l.c.mu.Unlock()
	if (p.Strict || l.handle.Paused()) && !l.listed { // peers may yet report that it was strict
		l.listed = true
		l.c.limits = append(l.c.limits, l)
	}
}

func (c *Coordinator) strictLimits() []*Limit {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.limits
}

// Exact reports whether the backend currently counts every event before it is allowed.
func (l *Limit) Exact() bool {
	p := l.policy.Load()
	return p.Strict && (p.Near == 0 || l.c.cfg.Leases) && l.c.available()
}

// ban records a ban in memory and then in the backend. A failure to ban there is not an error,
// because the nodes enforce the replicated ban themselves.
func (l *Limit) ban(ctx context.Context, req *op.Request, res *op.Result) error {
	if err := l.c.x.Do(req, res); err != nil {
		return err
	}
	if err := l.banInBackend(ctx, req, false); req.TTL == 0 {
		return err
	}
	return nil
}

// BanAutomatically bans req's key in the backend alone, unless it is banned already or req.N ≥ 1 events
// fit. It reports whether the key is banned, and whether this call did that.
func (l *Limit) BanAutomatically(ctx context.Context, req *op.Request) (banned, made bool, err error) {
	now, peek := l.c.x.Now(), req.Peek(max(req.N, 1))
	p := l.policyFor(req.Hash, now)
	var res op.Result
	if err := l.decideInBackend(ctx, now, &p, &peek, &res); err != nil {
		return false, false, err
	}
	if res.Banned || res.OK && req.N > 0 {
		return res.Banned, false, nil
	}
	err = l.banInBackend(ctx, req, true)
	return err == nil, err == nil, err
}

func (l *Limit) banInBackend(ctx context.Context, req *op.Request, automatic bool) error {
	l.returnLeases(ctx, req.Hash, evictEntry)
	defer l.forgetDenial(req.Hash)
	l.restoreAfterChange(ctx, req.Key, req.Hash)
	spec := l.specFor(l.policy.Load(), req.Hash)
	return l.c.Call(ctx, func(ctx context.Context) error {
		return l.c.cfg.Backend.Ban(ctx, spec, req.Key, time.Duration(req.TTL), automatic)
	})
}

// usage returns a key's usage as this node knows it, and whether the key is banned.
func (l *Limit) usage(hash uint64, now int64) (used int64, banned bool) {
	used, ban := l.c.x.Table.Used(l.handle, hash, now)
	return used, ban > 0
}
