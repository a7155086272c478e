// Package ownermode decides each key of a limit on the one node that owns it.
//
// An operation takes one of four paths. The owner executes it in its table. Another node denies
// it if its replica does, and otherwise forwards it. If the owner does not respond, the limit's
// failure policy decides. Package ownership assigns the keys, package forward carries the
// requests, and package strictmode implements the failure policies.
package ownermode

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/stint-go/stint/internal/engine"
	"github.com/stint-go/stint/internal/ownership"
	"github.com/stint-go/stint/internal/strictmode"
	"github.com/stint-go/stint/internal/table"
)

// Transport is the part of forward.Forwarder that a Coordinator uses.
type Transport interface {
	Call(ctx context.Context, to uint64, request, into []byte) ([]byte, error)
	Connect(to uint64)
}

// Config connects a Coordinator to its node. All fields are required.
type Config struct {
	Self         uint64 // this node's incarnation
	Table        *table.Table
	Engine       *engine.Engine
	Transport    Transport
	Timeout      time.Duration // for reaching an owner, including retries
	SyncInterval time.Duration
	Now          func() int64 // node time in nanoseconds
	Logger       *slog.Logger

	// Parse converts a limit's text to its definition, or to the zero Def if it is invalid.
	Parse func(text string) table.Def
	// WithEngine runs f with Engine locked.
	WithEngine func(f func(now int64))
	// Reset refunds all of a key's usage. It is called only inside WithEngine.
	Reset func(now int64, l *table.Limit, hash uint64) int64
}

// A Coordinator routes one node's operations and serves those of its peers. It starts no
// goroutines and is safe for concurrent use.
type Coordinator struct {
	cfg      Config
	gate     *ownership.Gate
	hasher   table.Hasher
	fallback *strictmode.Coordinator // has no backend

	active    atomic.Bool                    // a limit has been defined
	connected atomic.Pointer[ownership.View] // whose owners have been dialed
	seen      *ownership.View                // by Connect; guarded by the engine's lock
	clocks    atomic.Pointer[peerClocks]
	stalled   atomic.Pointer[stall]
	malformed atomic.Int64
	trust     replicaTrust
	lines     waitLines
}

// New returns a Coordinator. Pass peers' requests to [Coordinator.Handle].
func New(cfg Config) *Coordinator {
	c := &Coordinator{
		cfg: cfg, gate: cfg.Engine.Owners(), hasher: cfg.Table.Hasher(),
		fallback: strictmode.New(strictmode.Config{
			Timeout: cfg.Timeout, Table: cfg.Table, Now: cfg.Now, Logger: cfg.Logger,
			WithEngine: cfg.WithEngine, Engine: cfg.Engine, RecordHold: cfg.Engine.HoldNamed, ChargeDebt: cfg.Engine.ChargeDebt,
		}),
	}
	c.clocks.Store(new(peerClocks))
	return c
}

// Active reports whether this node has ever defined an owner limit.
func (c *Coordinator) Active() bool { return c.active.Load() }

// Connect dials new owners in the background, so that no take has to. Call it with the engine
// locked, whenever the view may have changed.
func (c *Coordinator) Connect(now int64) {
	v := c.gate.View()
	changed := c.seen != v
	c.seen = v
	c.refreshClocks(now, changed)
	if !c.Active() || c.connected.Swap(v) == v {
		return
	}
	for _, peer := range v.Owners() {
		if peer != c.cfg.Self {
			c.cfg.Transport.Connect(peer)
		}
	}
}

// Fallbacks returns the number of events that each failure policy has decided.
func (c *Coordinator) Fallbacks() [strictmode.NumFailures]int64 { return c.fallback.Stats().Fallbacks }

// A Limit is one definition of an owner limit. It is immutable.
type Limit struct {
	c         *Coordinator
	handle    *table.Limit
	text      string // for an owner that does not know the limit
	onFailure strictmode.Failure
	fallback  *strictmode.Limit // shared by all definitions of a name
}

// Define returns a Limit that continues the counters of previous, which may be nil. For p and
// local, see [strictmode.Limit.SetPolicy].
func (c *Coordinator) Define(previous *Limit, handle *table.Limit, text string, p strictmode.Policy, local *table.Limit) *Limit {
	l := &Limit{c: c, handle: handle, text: text, onFailure: p.OnFailure}
	if previous != nil {
		l.fallback = previous.fallback
	} else {
		l.fallback = c.fallback.Bind(handle)
	}
	p.Strict = true // the policy applies
	l.fallback.SetPolicy(p, local)
	c.active.Store(true)
	return l
}

// FallbackStats returns the counters of the limit's failure policies.
func (l *Limit) FallbackStats() strictmode.LimitStats { return l.fallback.Stats() }
