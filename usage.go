package stint

import (
	"context"
	"math"
	"time"

	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/table"
	"github.com/stint-go/stint/internal/saturate"
)

// Usage is how much of its quota a key has used.
type Usage struct {
	// Used is the number of events that count against the key now, including open holds: those in
	// its window or log, those that its bucket has not refilled, or its occupied slots. It can
	// exceed Quota, as after [Limiter.Charge]. An unlimited or blocked key shows the usage that it keeps.
	Used int64
	// Quota is the key's capacity under its override or the limit: the events of a window or log, a
	// bucket's burst, or the slots. It is math.MaxInt64 for an unlimited key and 0 for a blocked one.
	// A ban does not change it.
	Quota int64
	// PeriodEnd is when a fixed or calendar window ends and Used returns to 0, in UTC. It is zero for
	// the other algorithms, which have no such moment.
	PeriodEnd time.Time
	// Estimated reports that Used comes from this node's own count and may be too low or high,
	// because the key's owner did not report it, or a [Store] does not report usage above the limit.
	// It is also set while Used may include other nodes' leases; see [Limit.Near].
	Estimated bool
}

// Usage returns key's usage and quota. It consumes nothing. In [Owner] and [Strict] mode it asks the
// key's owner or the store, also under [Limit.Near]; the store then lacks other nodes' pending writes
// and counts their leases as used. In [Shared] mode it includes what peers have replicated so far.
//
// It returns an error if the limit is unavailable, the context's error, or a [*StoreError] under
// every [Limit.OnFailure] policy.
func (l *Limiter) Usage(ctx context.Context, key string) (Usage, error) {
	if l.err != nil {
		return Usage{}, l.err
	}
	req := l.request(op.Usage, key, 0)
	req.Slots = req.Limit.UsageBase().Slots
	for repeated := false; ; repeated = true {
		var res op.Result
		end := periodEnd(&req, l.node.now())
		if err := l.do(ctx, &req, &res); err != nil {
			return Usage{}, err
		}
		now := l.node.now()
		if repeated || end.Equal(periodEnd(&req, now)) { // otherwise the count may be of either period
			return Usage{Used: res.Used, Quota: quotaOf(req.Limit.DefFor(req.Hash, now)), PeriodEnd: end, Estimated: !res.Counted}, nil
		}
	}
}

// Usage returns key's usage and quota under l. See [Limiter.Usage].
func (n *Node) Usage(ctx context.Context, key string, l Limit) (Usage, error) {
	return n.limits.limiter(l).Usage(ctx, key)
}

func quotaOf(def *table.Def) int64 {
	if def.Kind == table.Unlimited {
		return math.MaxInt64
	}
	capacity, _ := def.Extent()
	return capacity
}

func periodEnd(req *op.Request, now int64) time.Time {
	def := req.Limit.UsageDef(req.Hash, now)
	if _, sliding := def.Window.Period(); def.Kind != table.Window || sliding || req.Slots {
		return time.Time{}
	}
	window := req.Limit.MarkFor(req.Hash, now)
	return time.Unix(0, saturate.Add(window.Start, window.Per)).UTC()
}
