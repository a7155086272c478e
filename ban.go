package stint

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/table"
)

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

func (l *Limiter) ban(ctx context.Context, key string, d time.Duration) error {
	if l.err != nil {
		return l.err
	}
	req := l.request(op.Ban, key, 0)
	req.TTL = int64(d)
	return l.do(ctx, &req, new(op.Result))
}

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
