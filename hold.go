package stint

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/engine"
	"github.com/stint-go/stint/internal/table"
)

// Errors of holds.
var (
	// ErrNoHold is returned for a hold that was settled or released before, or that no
	// node has remembered.
	ErrNoHold = engine.ErrNoHold
	// ErrTooManyHolds is returned when no more holds and bans can be kept: 100,000.
	ErrTooManyHolds = engine.ErrTooManyHolds
)

// A Hold is an estimate of what something will cost, taken until the truth is known. Its
// Decision says whether it was had. It ends with Settle or Release, or by itself.
type Hold struct {
	Decision
	id   HoldID
	node *Node
}

// A HoldID names a hold on every node of the cluster. The zero HoldID names none.
type HoldID struct{ maker, number uint64 }

// Hold takes n events of a key for something whose cost is known only afterwards, such as
// the tokens of a language model: settle the truth, and the rest comes back on every node.
// A hold that is neither settled nor released, because its process died, comes back by
// itself after ttl. A hold that is not OK is a refusal and took nothing; one of 0 events is a
// look, and cannot be settled: hold 1 where the estimate is 0. Errors are those of Take, a ttl
// that is not positive, and ErrTooManyHolds.
func (l *Limiter) Hold(ctx context.Context, key string, n int64, ttl time.Duration) (*Hold, error) {
	if err := l.fit(n); err != nil {
		return nil, err
	}
	if ttl <= 0 || ttl > maxHold {
		return nil, fmt.Errorf("a hold for %v: use a positive duration of at most %v", ttl, maxHold)
	}
	node, handle := l.node, l.counted.table
	if handle.Def().Strict {
		return l.holdStrictly(ctx, key, n, ttl)
	}
	h, now := &Hold{node: node}, node.now()
	hash, mark := handle.Hash(key), node.table.Mark(handle, now)
	var err error
	node.act(func(int64) { // in one step: whoever copies the key counts the hold as its record says
		l.decide(&h.Decision, n, node.table.Hold(handle, hash, now, n))
		if h.OK && n > 0 {
			h.id.maker, h.id.number, err = node.engine.Hold(now, handle, hash, n, mark, now+int64(ttl))
		}
	})
	if err != nil {
		return nil, err
	}
	l.notice(hash, key, now, n, &h.Decision)
	return h, nil
}

// maxHold bounds the life of holds and bans.
const maxHold = maxPer

// ID names the hold, so that another process can settle it; zero if it was refused.
func (h *Hold) ID() HoldID { return h.id }

// Settle ends the hold: actual events were spent, and the rest of them comes back. More
// than was held is charged too, and may put the key into debt. A hold that has expired can
// still be settled for some minutes: what was spent, was. It returns ErrNoHold the second
// time.
func (h *Hold) Settle(ctx context.Context, actual int64) error {
	return h.node.Settle(ctx, h.id, actual)
}

// Release ends the hold: nothing was spent.
func (h *Hold) Release(ctx context.Context) error { return h.node.Settle(ctx, h.id, 0) }

// Settle ends a hold of any node of the cluster, by its name: see Hold.Settle. A node
// knows a hold of another as soon as it has heard of it.
func (n *Node) Settle(ctx context.Context, id HoldID, actual int64) (err error) {
	if actual < 0 {
		return fmt.Errorf("a hold settled with %d events: use 0 or more", actual)
	}
	var limit uint64
	n.act(func(now int64) {
		limit = n.engine.HeldBy(id.maker, id.number)
		err = n.engine.Settle(now, id.maker, id.number, actual)
	})
	if n.strict != nil {
		return n.settleStrictly(ctx, id, actual, limit, err)
	}
	return err
}

// Release ends a hold by its name: nothing was spent.
func (n *Node) Release(ctx context.Context, id HoldID) error { return n.Settle(ctx, id, 0) }

// String is the text form of id, 32 hexadecimal digits.
func (id HoldID) String() string {
	var b [16]byte
	binary.BigEndian.PutUint64(b[:8], id.maker)
	binary.BigEndian.PutUint64(b[8:], id.number)
	return hex.EncodeToString(b[:])
}

// ParseHoldID is the inverse of HoldID.String.
func ParseHoldID(text string) (id HoldID, err error) {
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != 16 {
		return id, fmt.Errorf("hold %q: use the 32 hexadecimal digits that the hold was answered with", text)
	}
	return HoldID{binary.BigEndian.Uint64(b[:8]), binary.BigEndian.Uint64(b[8:])}, nil
}

// MarshalText is String.
func (id HoldID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText is ParseHoldID.
func (id *HoldID) UnmarshalText(text []byte) (err error) {
	*id, err = ParseHoldID(string(text))
	return err
}

// ErrTooManyBans is returned when a ban would be one more than a quarter of
// Config.MaxKeys.
var ErrTooManyBans = table.ErrTooManyBans

// A Ban is a key under a limit to which everything is refused.
type Ban struct {
	Limit string        // its name; empty if this node does not know it
	Key   string        // its first 128 bytes
	For   time.Duration // still
}

// Ban refuses everything asked of a key under this limit for so long, on every node.
// Nothing but this call ever bans a key. Another Ban replaces the first, whether it is
// longer or shorter. It returns ErrTooManyBans, and an error for a limit that keeps no
// keys, unlimited or blocked.
func (l *Limiter) Ban(ctx context.Context, key string, d time.Duration) error {
	if d <= 0 || d > maxHold {
		return fmt.Errorf("a ban for %v: use a positive duration of at most %v", d, maxHold)
	}
	return l.ban(ctx, key, d)
}

// Unban lifts a ban, on every node. There need not be one.
func (l *Limiter) Unban(ctx context.Context, key string) error { return l.ban(ctx, key, 0) }

func (l *Limiter) ban(ctx context.Context, key string, d time.Duration) (err error) {
	if l.err != nil {
		return l.err
	}
	handle := l.counted.table
	l.node.act(func(now int64) {
		err = l.node.engine.Ban(now, handle, handle.Hash(key), label(key), now+int64(d))
	})
	if err == nil && handle.Def().Strict {
		return l.banStrictly(ctx, key, d)
	}
	return err
}

// banStrictly bans a key in the store too. Where it does not answer, the ban holds by
// what the nodes know; to lift one is an error then.
func (l *Limiter) banStrictly(ctx context.Context, key string, d time.Duration) error {
	s, limit := l.node.strict, l.Limit().WithName(l.counted.name)
	err := s.call(ctx, func(ctx context.Context) error { return s.store.Ban(ctx, limit, key, d) })
	if d > 0 {
		return nil
	}
	return err
}

// label is as much of a key as a ban carries for people to read, and no reference to the rest.
func label(key string) string { return strings.Clone(key[:min(len(key), gossip.MaxLabel)]) }

// Bans is the bans in force, sorted by limit and key.
func (n *Node) Bans() []Ban {
	n.mu.Lock()
	now := n.now()
	records := n.engine.Bans(now)
	n.mu.Unlock()
	names := make(map[uint64]string)
	for _, c := range n.limits.all() {
		names[c.table.ID()] = c.name
	}
	bans := make([]Ban, len(records))
	for i, r := range records {
		bans[i] = Ban{Limit: names[r.Limit], Key: r.Label, For: time.Duration(r.Until - now)}
	}
	slices.SortFunc(bans, func(a, b Ban) int { return cmp.Or(cmp.Compare(a.Limit, b.Limit), cmp.Compare(a.Key, b.Key)) })
	return bans
}
