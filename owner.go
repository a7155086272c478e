package stint

import (
	"context"
	"time"

	"github.com/stint-go/stint/cluster"
	"github.com/stint-go/stint/internal/forward"
	"github.com/stint-go/stint/internal/ownermode"
	"github.com/stint-go/stint/internal/saturate"
	"github.com/stint-go/stint/internal/strictmode"
	"github.com/stint-go/stint/internal/table"
)

// openOwnerMode runs on every node, because a node can own keys of limits that only its peers
// define.
func (n *Node) openOwnerMode() {
	n.forwarder = forward.New(forward.Config{
		Timeout: n.cfg.StrictTimeout, Logger: n.cfg.Logger,
		Dial:   func(ctx context.Context, to uint64) (*cluster.Stream, error) { return n.cluster.Dial(ctx, to) },
		Handle: func(from uint64, req, resp []byte) ([]byte, error) { return n.owner.Handle(from, req, resp) },
	})
	n.owner = ownermode.New(ownermode.Config{
		Self: n.incarnation, Table: n.table, Engine: n.engine, Transport: n.forwarder,
		Timeout: n.cfg.StrictTimeout, SyncInterval: n.cfg.SyncInterval, Now: n.now, Logger: n.cfg.Logger,
		Parse: parseDefinition, WithEngine: n.withEngine, Reset: n.resetLocked,
	})
}

// replicatedText returns the text of l for peers and state files. An Owner limit is described as
// Shared, which counts in the same way and which every version can parse.
func (l Limit) replicatedText() string {
	if l.Mode == Owner {
		l.Mode, l.OnFailure = Shared, FailPeers
	}
	return l.String()
}

// takeOwner is take for an owner limit. The only possible error is the context's.
func (l *Limiter) takeOwner(ctx context.Context, o *ownermode.Limit, key string, n int64, d *Decision) error {
	s := l.state
	def, hash, now := s.table.Def(), s.table.Hash(key), l.node.now()
	if r, decided := o.TryTake(key, hash, now, n); decided {
		d.fill(s, def, r)
		d.Source = SourceOwner
		if !r.OK {
			d.Banned = l.node.table.Banned(s.table, hash, now)
		} else if def.Queue {
			l.setDelay(d, hash, n, r)
		}
	} else if err := l.callOwner(ctx, o, &ownermode.Call{Op: ownermode.OpTake, Key: key, Hash: hash, N: n}, d); err != nil {
		return err
	}
	if sampler := &l.node.sampler; sampler.Draws(hash, now, n, d.OK) {
		recordSample(sampler, s, key, now, n, d)
	}
	return nil
}

// callOwner performs an operation that yields a decision.
func (l *Limiter) callOwner(ctx context.Context, o *ownermode.Limit, call *ownermode.Call, d *Decision) error {
	err := o.Do(ctx, call)
	if err == nil {
		d.fillOwner(l.state, &call.Result)
	}
	return err
}

func (d *Decision) fillOwner(s *limitState, r *ownermode.Result) {
	d.fill(s, s.table.Def(), r.Result)
	d.Delay, d.Banned, d.Source = time.Duration(r.Delay), r.Banned, SourceOwner
	if r.Fallback {
		d.Source = SourceFallback
	}
}

func (l *Limiter) peekOwner(ctx context.Context, o *ownermode.Limit, key string, n int64) (d Decision, err error) {
	err = l.callOwner(ctx, o, &ownermode.Call{Op: ownermode.OpPeek, Key: key, Hash: l.state.table.Hash(key), N: n}, &d)
	return d, err
}

func (l *Limiter) reserveOwner(ctx context.Context, o *ownermode.Limit, key string, n int64) (*Reservation, error) {
	call := &ownermode.Call{Op: ownermode.OpReserve, Key: key, Hash: l.state.table.Hash(key), N: n}
	r := &Reservation{limiter: l, n: n, owner: call}
	if err := l.callOwner(ctx, o, call, &r.Decision); err != nil {
		return nil, err
	}
	now := l.node.now()
	r.actAt = now + int64(r.Delay)
	l.observe(call.Hash, key, now, n, &r.Decision)
	return r, nil
}

func (l *Limiter) holdOwner(ctx context.Context, o *ownermode.Limit, key string, n int64, ttl time.Duration) (*Hold, error) {
	call := ownermode.Call{Op: ownermode.OpHold, Key: key, Hash: l.state.table.Hash(key), N: n, Duration: int64(ttl)}
	h := &Hold{node: l.node}
	if err := l.callOwner(ctx, o, &call, &h.Decision); err != nil {
		return nil, err
	}
	if id := call.HoldID(); h.OK && n > 0 {
		h.id = HoldID{id.Maker, id.Number}
	}
	l.observe(call.Hash, key, l.node.now(), n, &h.Decision)
	return h, nil
}

// settleAtOwner forwards a settlement, unless the hold is known to be of another mode.
func (n *Node) settleAtOwner(ctx context.Context, id strictmode.HoldID, actual int64) (done bool, err error) {
	if !n.owner.Active() {
		return false, nil
	}
	n.mu.Lock()
	limit := n.engine.HeldBy(id.Maker, id.Number)
	n.mu.Unlock()
	if s := n.limits.withHandle(n.table.Lookup(limit)); s != nil && s.owner.Load() == nil {
		return false, nil
	}
	return n.owner.Settle(ctx, id, actual)
}

func (l *Limiter) refundOwner(ctx context.Context, o *ownermode.Limit, op ownermode.Op, key string, n int64) (int64, error) {
	call := ownermode.Call{Op: op, Key: key, Hash: l.state.table.Hash(key), N: n}
	err := o.Do(ctx, &call)
	return call.Refunded, err
}

// takeAllOwner is TakeAll with at least one owner limit. It peeks in memory, so that most denials
// need no request or refund, then takes from the owners, and then takes the rest.
func (n *Node) takeAllOwner(ctx context.Context, takes []Take, limiters []*Limiter, asks []table.Ask, into []Decision) (bool, error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}
	now := n.now()
	if !n.peekAll(takes, limiters, asks, now, into) {
		return false, nil
	}
	calls := make([]ownermode.Call, 0, ownermode.StackCalls)
	var rest []int
	for i, l := range limiters {
		if o := l.state.owner.Load(); o != nil {
			calls = append(calls, ownermode.Call{Limit: o, Key: takes[i].Key, Hash: asks[i].Hash, N: asks[i].N, Index: i})
		} else {
			rest = append(rest, i)
		}
	}
	denied, err := n.owner.TakeAll(ctx, calls)
	ok := err == nil && denied == nil
	if ok && len(rest) > 0 {
		if ok, err = n.takeSome(ctx, rest, takes, into); !ok {
			ownermode.UndoAll(ctx, calls)
		}
	}
	if err != nil {
		clear(into[:len(takes)])
		return false, err
	}
	if !ok {
		calls = denied // the other takes keep the result of the peek
	}
	for i := range calls {
		call := &calls[i]
		l, d := limiters[call.Index], &into[call.Index]
		if d.fillOwner(l.state, &call.Result); ok || !d.OK {
			l.observe(call.Hash, call.Key, now, call.N, d)
		}
	}
	return ok, nil
}

// peekAll fills into from memory and reports whether the takes may fit. A take that only an owner
// or a store can deny is OK.
func (n *Node) peekAll(takes []Take, limiters []*Limiter, asks []table.Ask, now int64, into []Decision) bool {
	fits := true
	for i, l := range limiters {
		ask, d, total := asks[i], &into[i], int64(0)
		for _, other := range asks[:i+1] {
			if other.Limit == ask.Limit && other.Hash == ask.Hash {
				total = saturate.Add(total, other.N)
			}
		}
		r := n.table.PeekCached(ask.Limit, ask.Hash, now, total)
		*d = Decision{}
		l.decide(d, ask.Hash, ask.N, r)
		if o := l.state.owner.Load(); o != nil {
			d.OK, d.Source = !o.Denies(takes[i].Key, ask.Hash, now, ask.N, r), SourceOwner
		} else if d.OK = r.OK || l.usesStore(); !d.OK {
			ask.Limit.CountDenial(ask.N)
		}
		if d.OK {
			d.RetryAfter = 0
		} else {
			fits = false
			l.observe(ask.Hash, takes[i].Key, now, ask.N, d)
		}
	}
	return fits
}

// takeSome is TakeAll for the takes with the given indexes.
func (n *Node) takeSome(ctx context.Context, indexes []int, takes []Take, into []Decision) (bool, error) {
	some, decisions := make([]Take, len(indexes)), make([]Decision, len(indexes))
	for j, i := range indexes {
		some[j] = takes[i]
	}
	ok, err := n.TakeAll(ctx, some, decisions)
	for j, i := range indexes {
		into[i] = decisions[j]
	}
	return ok, err
}

// addOwnerStats sets s.Owner if the node takes part in mode Owner.
func (n *Node) addOwnerStats(s *Stats, limits []*limitState) {
	f := n.forwarder.Stats()
	s.Malformed += f.Malformed + n.owner.Malformed()
	if !n.owner.Active() && f.Served == 0 {
		return
	}
	s.Owner = &OwnerStats{
		Forwarded: f.Sent, Served: f.Served, Failures: f.Failures, Pending: f.Pending, OpenCircuits: f.OpenCircuits,
		Fallbacks: make(map[Failure]int64), LatencySum: f.LatencySum,
	}
	for policy, events := range n.owner.Fallbacks() {
		s.Owner.Fallbacks[Failure(policy)] = events
	}
	for _, b := range f.Latency {
		s.Owner.Latency = append(s.Owner.Latency, LatencyBucket(b))
	}
	for _, l := range limits {
		s.Owner.LocalDenials = saturate.Add(s.Owner.LocalDenials, l.table.ReplicaDenials())
	}
}
