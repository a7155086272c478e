package stint

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/engine"
	"github.com/stint-go/stint/internal/ownermode"
	"github.com/stint-go/stint/internal/strictmode"
	"github.com/stint-go/stint/internal/table"
)

// Errors returned for holds.
var (
	// ErrNoHold is returned for a hold that is unknown or already settled or released.
	ErrNoHold = engine.ErrNoHold
	// ErrTooManyHolds is returned when the cluster has 100,000 unsettled holds, or a node has
	// that many in [Local] mode. An expired hold counts for as long as it can be settled.
	ErrTooManyHolds = engine.ErrTooManyHolds
)

// A Hold is an estimated cost that stays consumed until it is settled, is released or
// expires. If OK is false, the hold was denied and consumed nothing.
type Hold struct {
	Decision
	id   HoldID
	node Settler
}

// A Settler ends holds by ID. [*Node] and the client of a daemon implement it.
type Settler interface {
	Settle(ctx context.Context, id HoldID, actual int64) error
}

// NewHold returns a Hold that s settles. It consumes nothing: it lets another [Taker], such as
// the client of a daemon, offer a method like [Node.Hold].
func NewHold(d Decision, id HoldID, s Settler) *Hold { return &Hold{Decision: d, id: id, node: s} }

// A HoldID identifies a hold across the cluster. The zero HoldID matches no hold.
type HoldID struct{ maker, number uint64 }

// Hold consumes an estimate of n events for work whose cost is known only afterwards, such
// as a language model's tokens. Call [Hold.Settle] with the actual cost. A hold that is not
// settled or released within ttl, for example because its process died, is refunded.
//
// Under a [Concurrency] limit, the hold occupies n slots until it ends; see [Node.Renew].
//
// A hold of 0 events is only a peek and cannot be settled, so hold at least 1. Holds of a
// strict limit go to the store regardless of [Limit.Near].
//
// Hold returns the errors of [Limiter.Take], [ErrTooManyHolds], or an error if ttl is not
// positive or exceeds ten years.
func (l *Limiter) Hold(ctx context.Context, key string, n int64, ttl time.Duration) (*Hold, error) {
	if err := l.checkHold(n); err != nil {
		return nil, err
	}
	if err := checkTTL(ttl); err != nil {
		return nil, err
	}
	node, handle := l.node, l.state.table
	if l.usesStore() {
		return l.holdStrict(ctx, key, n, ttl)
	}
	if o := l.state.owner.Load(); o != nil {
		return l.holdOwner(ctx, o, key, n, ttl)
	}
	if handle.Def().Slots {
		return l.holdSlots(key, n, ttl)
	}
	h, hash := &Hold{node: node}, handle.Hash(key)
	var at int64
	var err error
	node.withEngine(func(now int64) { // a snapshot must see both the usage and the record, or neither
		at = now
		mark := handle.MarkFor(hash, now)
		l.decide(&h.Decision, hash, n, node.table.Hold(handle, hash, now, n))
		if h.OK && n > 0 {
			h.id.maker, h.id.number, err = node.engine.Hold(now, handle, hash, n, mark, now+int64(ttl))
		}
	})
	if err != nil {
		return nil, err
	}
	l.observe(hash, key, at, n, &h.Decision)
	return h, nil
}

func (l *Limiter) holdStrict(ctx context.Context, key string, n int64, ttl time.Duration) (*Hold, error) {
	id, hash := strictmode.HoldID{Maker: l.node.incarnation}, l.state.table.Hash(key)
	l.node.withEngine(func(int64) { id.Number = l.node.engine.NewHoldID(l.state.table) })
	res, err := l.state.strict.Hold(ctx, strictmode.Request{Key: key, Hash: hash, N: n, Op: strictmode.OpHold, Hold: id, TTL: ttl})
	if err != nil || !res.OK || n == 0 {
		l.node.withEngine(func(int64) { l.node.engine.FreeHoldID(id.Number) })
	}
	if err != nil {
		return nil, err
	}
	h := &Hold{node: l.node}
	h.fillStrict(l.state, &res)
	if h.OK && n > 0 {
		h.id = HoldID{id.Maker, id.Number}
	}
	l.observe(hash, key, res.At, n, &h.Decision)
	return h, nil
}

func checkTTL(ttl time.Duration) error {
	if ttl <= 0 || ttl > maxHold {
		return fmt.Errorf("invalid hold TTL %v: use a positive duration of at most %v", ttl, maxHold)
	}
	return nil
}

// maxHold is the longest duration of a hold or a ban.
const maxHold = maxPer

// ID returns the ID by which any node can settle the hold. It is zero if nothing was held.
func (h *Hold) ID() HoldID { return h.id }

// Settle ends the hold at its actual cost and refunds the rest on every node, except for events
// that a bucket has already refilled or whose window has ended. A cost above the estimate is
// consumed now, and can put a bucket up to 1,000 bursts into debt. A second call returns
// [ErrNoHold].
//
// An expired hold can still be settled for 2 × [Config.PartitionMemory]. A partitioned node counts
// the cost when it returns, as it does a take.
func (h *Hold) Settle(ctx context.Context, actual int64) error {
	return h.node.Settle(ctx, h.id, actual)
}

// Release ends the hold and refunds all of it.
func (h *Hold) Release(ctx context.Context) error { return h.node.Settle(ctx, h.id, 0) }

// Settle is [Hold.Settle] for a hold created on any node, or on this one in [Local] mode. The
// cost counts once, even if concurrent calls on several nodes all succeed.
//
// If the hold has not been replicated to this node yet, Settle waits for up to 1.5 seconds, or
// until ctx ends. If the node that created it is unreachable, Settle returns nil and applies the
// cost when the hold arrives.
func (n *Node) Settle(ctx context.Context, id HoldID, actual int64) error {
	if actual < 0 {
		return fmt.Errorf("cannot settle a hold with %d events: use 0 or more", actual)
	}
	ownerID := strictmode.HoldID{Maker: id.maker, Number: id.number}
	done, err := n.settleAtOwner(ctx, ownerID, actual)
	if !done {
		err = n.settleHere(ctx, id, actual)
	}
	if err == nil {
		n.owner.Settled(ownerID, actual)
	}
	return err
}

// settleHere settles a hold in this node's log, and in the store if there is one.
func (n *Node) settleHere(ctx context.Context, id HoldID, actual int64) error {
	since := n.now()
	held, arrival, err := n.settleInMemory(id, actual, since)
	if n.strict == nil {
		if arrival == engine.NotExpected {
			return err
		}
		_, err = n.awaitAndSettle(ctx, id, actual, since)
		return err
	}
	strictID := strictmode.HoldID{Maker: id.maker, Number: id.number}
	storeErr := publicError(n.strict.Settle(ctx, strictID, actual, held, err))
	if arrival == engine.NotExpected {
		return storeErr
	}
	if storeErr == nil { // the store has the cost; at worst the copy in memory expires
		n.withEngine(func(now int64) { _ = n.engine.SettleOnArrival(now, id.maker, id.number, actual) })
		return nil
	}
	if held, err = n.awaitAndSettle(ctx, id, actual, since); held.Limit != 0 {
		return publicError(n.strict.Settle(ctx, strictID, actual, held, err))
	}
	if !errors.Is(storeErr, ErrNoHold) {
		return storeErr
	}
	return err
}

// settleInMemory makes one attempt to settle a hold.
func (n *Node) settleInMemory(id HoldID, actual, since int64) (held strictmode.HeldKey, arrival engine.Arrival, err error) {
	n.withEngine(func(now int64) {
		held.Limit, held.Hash = n.engine.HeldBy(id.maker, id.number), n.engine.HeldKey(id.maker, id.number)
		held.Charged, _ = n.engine.Charged(id.maker, id.number)
		arrival = n.engine.Arrival(now, since, id.maker, id.number)
		err = n.engine.Settle(now, id.maker, id.number, actual)
	})
	return held, arrival, err
}

// awaitAndSettle repeats settleInMemory while the hold is expected to arrive. After that it
// leaves the cost with the engine, since even an overdue hold may only be behind a backlog.
func (n *Node) awaitAndSettle(ctx context.Context, id HoldID, actual, since int64) (held strictmode.HeldKey, err error) {
	for pause := time.Millisecond; ; pause = min(2*pause, 50*time.Millisecond) {
		held, arrival, err := n.settleInMemory(id, actual, since)
		switch arrival {
		case engine.NotExpected:
			return held, err
		case engine.Overdue, engine.Unreachable:
			n.withEngine(func(now int64) { err = n.engine.SettleOnArrival(now, id.maker, id.number, actual) })
			if arrival == engine.Overdue {
				err = ErrNoHold
			}
			return held, err
		}
		if err := sleep(ctx, pause); err != nil {
			return held, err
		}
	}
}

// settledByPeer is called by the engine, with n.mu held.
func (n *Node) settledByPeer(id uint64, actual int64) {
	n.owner.Settled(strictmode.HoldID{Maker: n.incarnation, Number: id}, actual)
	if n.strict != nil {
		n.strict.SettledByPeer(strictmode.HoldID{Maker: n.incarnation, Number: id}, actual)
	}
}

// Release ends the hold with the given ID and refunds all of it. See [Node.Settle].
func (n *Node) Release(ctx context.Context, id HoldID) error { return n.Settle(ctx, id, 0) }

// String returns id as 32 hexadecimal digits.
func (id HoldID) String() string {
	var b [16]byte
	binary.BigEndian.PutUint64(b[:8], id.maker)
	binary.BigEndian.PutUint64(b[8:], id.number)
	return hex.EncodeToString(b[:])
}

// ParseHoldID parses the result of [HoldID.String].
func ParseHoldID(text string) (id HoldID, err error) {
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != 16 {
		return id, fmt.Errorf("invalid hold ID %q: use the 32 hexadecimal digits returned with the hold", text)
	}
	return HoldID{binary.BigEndian.Uint64(b[:8]), binary.BigEndian.Uint64(b[8:])}, nil
}

// MarshalText encodes id like [HoldID.String].
func (id HoldID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText decodes text like [ParseHoldID].
func (id *HoldID) UnmarshalText(text []byte) (err error) {
	*id, err = ParseHoldID(string(text))
	return err
}

// ErrTooManyBans is returned when the number of bans would exceed a quarter of
// [Config.MaxKeys]. Expired bans count for up to half a minute more. Shared limits also allow
// at most 100,000 bans, including those that ended within 2 × [Config.PartitionMemory].
var ErrTooManyBans = table.ErrTooManyBans

// A Ban describes a key for which a limit denies all requests.
type Ban struct {
	Limit string        // the limit's name; empty if this node has not defined it
	Key   string        // truncated to 128 bytes
	For   time.Duration // time remaining
}

// Ban denies all requests for key under this limit for d, on every node. It replaces any
// existing ban, even a longer one. Stint never bans a key automatically.
//
// It returns [ErrTooManyBans], or an error if d is not positive or exceeds ten years, or if
// the limit is unlimited or blocked. If a strict store fails, the nodes still enforce the ban.
func (l *Limiter) Ban(ctx context.Context, key string, d time.Duration) error {
	if d <= 0 || d > maxHold {
		return fmt.Errorf("invalid ban duration %v: use a positive duration of at most %v", d, maxHold)
	}
	return l.ban(ctx, key, d)
}

// Unban lifts key's ban, if any, on every node. It returns a [*StoreError] if a strict store
// fails, since the ban may remain there.
func (l *Limiter) Unban(ctx context.Context, key string) error { return l.ban(ctx, key, 0) }

func (l *Limiter) ban(ctx context.Context, key string, d time.Duration) (err error) {
	if l.err != nil {
		return l.err
	}
	handle := l.state.table
	call := ownermode.Call{Op: ownermode.OpBan, Key: key, Hash: handle.Hash(key), Label: banLabel(key), Duration: int64(d)}
	l.node.withEngine(func(now int64) {
		e := l.node.engine
		before := e.BanVersion(handle, call.Hash)
		err = e.Ban(now, handle, call.Hash, call.Label, now+int64(d))
		if version := e.BanVersion(handle, call.Hash); version != before {
			call.N = int64(version)
		}
	})
	if o := l.state.owner.Load(); err == nil && o != nil {
		// The request only overtakes the log, which delivers the ban in any case.
		_ = o.Do(ctx, &call)
	}
	if err == nil && l.state.strict != nil && handle.UsageBase().Strict {
		return publicError(l.state.strict.Ban(ctx, key, d))
	}
	return err
}

// banLabel copies the prefix of key that a ban displays, so that the rest can be freed.
func banLabel(key string) string { return strings.Clone(key[:min(len(key), gossip.MaxLabel)]) }

// Bans returns the active bans, sorted by limit and key.
func (n *Node) Bans() []Ban {
	n.mu.Lock()
	now := n.now()
	records := n.engine.Bans(now)
	n.mu.Unlock()
	names := make(map[uint64]string)
	for _, s := range n.limits.all() {
		names[s.table.ID()] = s.name
	}
	bans := make([]Ban, len(records))
	for i, r := range records {
		bans[i] = Ban{Limit: names[r.Limit], Key: r.Label, For: time.Duration(r.Until - now)}
	}
	slices.SortFunc(bans, func(a, b Ban) int { return cmp.Or(cmp.Compare(a.Limit, b.Limit), cmp.Compare(a.Key, b.Key)) })
	return bans
}
