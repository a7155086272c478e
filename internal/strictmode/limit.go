package strictmode

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/stint-go/stint/internal/saturate"
	"github.com/stint-go/stint/internal/table"
)

// A Failure is the policy that decides while the backend is unavailable.
type Failure uint8

// The values equal those of stint.Failure.
const (
	FailPeers Failure = iota
	FailLocal
	FailOpen
	FailClosed

	NumFailures = int(iota)
)

// A Policy is the part of a limit's definition that strict mode uses.
type Policy struct {
	Burst     int64
	Near      float64
	OnFailure Failure
	Strict    bool
	Spec      any // the full definition, passed to the Backend

	// KeySpec, if not nil, returns the Spec of a key that may have an override.
	KeySpec func(hash uint64) any

	// Set by policyFor.
	def      *table.Def
	until    int64 // when def ends
	constant bool  // an override or a pause allows or denies everything, so the table decides
}

// A Limit is the strict-mode state of one named limit. It outlives changes of the
// definition, including changes of mode. It is safe for concurrent use.
type Limit struct {
	c       *Coordinator
	handle  *table.Limit                // counts the cluster's usage
	local   atomic.Pointer[table.Limit] // counts this node's usage; nil until a policy has FailLocal
	policy  atomic.Pointer[Policy]
	pending pendingSet
	listed  bool // in c.limits; guarded by c.mu

	conversions conversionSet

	byBackend    outcomes
	byFallback   [NumFailures]outcomes
	deniedByPeek saturate.Counter // denied on a peek, which the table does not count
}

// Bind returns new state for a limit of the table. Call SetPolicy before using it.
func (c *Coordinator) Bind(handle *table.Limit) *Limit { return &Limit{c: c, handle: handle} }

// SetPolicy applies a new definition. For FailLocal, local is an unreplicated limit with
// the same rate; otherwise it is nil.
func (l *Limit) SetPolicy(p Policy, local *table.Limit) {
	if local != nil {
		l.local.Store(local)
	}
	if old := l.policy.Load(); old != nil && l.Paused() { // for keys with an override
		p.Near, p.OnFailure = old.Near, old.OnFailure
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

// Ban bans key in the backend for d, or lifts its ban if d is 0. A failure to ban is not
// an error, because the nodes enforce the replicated ban themselves.
func (l *Limit) Ban(ctx context.Context, key string, d time.Duration) error {
	l.restoreAfterChange(ctx, key)
	spec := l.specFor(l.policy.Load(), l.handle.Hash(key))
	err := l.c.call(ctx, func(ctx context.Context) error { return l.c.cfg.Backend.Ban(ctx, spec, key, d) })
	if d > 0 {
		return nil
	}
	return err
}

// usage returns a key's usage as this node knows it, and whether the key is banned.
func (l *Limit) usage(hash uint64, now int64) (used int64, banned bool) {
	used, ban := l.c.cfg.Table.Used(l.handle, hash, now)
	return used, ban > 0
}

// consumeLocal adds n events to the FailLocal count, if the limit has one.
func (l *Limit) consumeLocal(key string, now, n int64) {
	if local, hash := l.localCount(key, now); local != nil && !l.exempt(key, now) {
		l.c.cfg.Table.Spend(local, hash, now, n, false)
	}
}

// exempt reports whether an override or a pause keeps the key's takes from being counted.
func (l *Limit) exempt(key string, now int64) bool {
	return (l.handle.HasOverrides() || l.handle.Paused()) && l.handle.Exempt(l.handle.Hash(key), now)
}

// refundLocal reverses consumeLocal.
func (l *Limit) refundLocal(key string, n int64, mark table.Row) {
	now := l.c.cfg.Now()
	if local, hash := l.localCount(key, now); local != nil {
		l.c.cfg.Table.Refund(local, hash, now, n, mark)
	}
}
