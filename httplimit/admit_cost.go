package httplimit

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/plan"
)

// A ruling's first cost settles its hold. For most requests that is the only one. A checkpoint, a closing node and
// a detached stream can count several, and each later one charges or refunds the difference.

// A runningCost is what a ruling has counted in place of its estimate.
type runningCost struct {
	calls atomic.Int32 // of countCost, in progress

	mu      sync.Mutex // not held during a call to the backend
	started bool       // the hold has ended, or is being settled
	final   bool       // the request's own result has been counted
	total   int64
	charges []charge // the parts of total that may still count against the key, oldest first
}

// A costKind says whether a cost is the request's own result.
type costKind int

const (
	interimCost costKind = iota // ignored once there is a final cost
	finalCost
)

// countCost makes cost the total of r.
//
// A call that fails may have been counted, so it is not repeated. A node has its own fallbacks, but a daemon's
// client loses the part of a cost that it sends while the daemon is unreachable.
func (m *limiter) countCost(ctx context.Context, r *Ruling, cost int64, kind costKind) error {
	c := &r.hold.cost
	c.calls.Add(1)
	defer c.calls.Add(-1)
	if stillEstimated := kind == interimCost && cost == r.N; !stillEstimated {
		defer r.hold.estimate.end(cost)
	}
	difference, first := c.set(&r.Policy, cost, kind)
	if h := r.hold.granted; first && h != nil {
		// A hold that is long expired cannot be settled, so its cost is charged below.
		if err := h.Settle(ctx, cost); !r.hold.expired(err) {
			heldAt := r.hold.expires.Add(-estimateTTL)
			c.add(charge{cost, countsUntil(&r.Policy, heldAt, r.N, h.ResetAfter)})
			return err
		}
	}
	switch {
	case r.decided && !r.OK: // a dry run does not count what it would have denied
	case difference > 0:
		return m.charge(ctx, r, difference)
	case difference < 0 && !m.wasReset(r):
		m.refund(ctx, r, -difference)
	}
	return nil
}

// charge consumes n events of r's key without a check.
func (m *limiter) charge(ctx context.Context, r *Ruling, n int64) error {
	now := time.Now()
	d, err := r.backend().Charge(ctx, r.Key, n)
	if err == nil {
		r.hold.cost.add(charge{n, countsUntil(&r.Policy, now, n, d.ResetAfter)})
	}
	return err
}

// noteResets records the point from which wasReset looks for a reset.
func (m *limiter) noteResets(r *Ruling) {
	if m.budgets != nil {
		r.hold.resets = m.budgets.Resets(r.Limit)
	}
}

// wasReset reports whether r's key has been reset during the request. A refund would then come out of its new
// usage. A daemon's client cannot know that, and a node without gossip knows only its own resets.
func (m *limiter) wasReset(r *Ruling) bool {
	return m.budgets != nil && m.budgets.ResetSince(r.Limit, r.Key, r.hold.resets)
}

// set changes the total, and returns how many events to charge, or to refund if negative. first reports that the
// caller must end the hold.
//
// It refunds only events that still count. For example, a stream has been charged 900 in January, and ends in
// February at a cost of 400. A refund of 500 would come out of February's usage, so the total stays 900.
func (c *runningCost) set(l *stint.Limit, cost int64, kind costKind) (difference int64, first bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.final && kind == interimCost {
		return 0, false
	}
	before, first := c.total, !c.started
	c.started, c.final = true, kind == finalCost
	c.total = max(c.total, cost)
	for i := len(c.charges) - 1; i >= 0 && c.total > cost; i-- {
		refund := min(c.total-cost, c.charges[i].refundable(l, time.Now()))
		c.charges[i].events -= refund
		c.total -= refund
	}
	return c.total - before, first
}

// counted returns the total, and whether it has replaced the estimate.
func (c *runningCost) counted() (total int64, started bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.total, c.started
}

// maxCharges bounds the memory of an endless stream. It covers over two hours of checkpoints, and a lower total
// does not refund older ones.
const maxCharges = 1000

func (c *runningCost) add(added charge) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.charges = append(c.charges, added)
	if len(c.charges) > maxCharges {
		c.charges = c.charges[1:]
	}
}

// A charge is events that were counted at one time.
type charge struct {
	events int64
	until  time.Time // see countsUntil
}

// refundable returns how many of the events still count.
func (c charge) refundable(l *stint.Limit, now time.Time) int64 {
	if now.Before(c.until) {
		return c.events
	}
	refilled := float64(l.Events) * float64(now.Sub(c.until)) / float64(plan.Period(l))
	if plan.IsBucket(l) && refilled < float64(c.events) {
		return c.events - int64(refilled)
	}
	return 0
}

// countsUntil returns until when n events can be refunded in full: until their window ends, or a bucket begins to
// refill them. They were counted at the given time, by a decision with the given ResetAfter.
//
// It uses only what every taker reports. So it does not notice that a bucket refills them sooner after a change of
// rate, or after a refund of older usage.
func countsUntil(l *stint.Limit, at time.Time, n int64, resetAfter time.Duration) time.Time {
	period := plan.Period(l)
	switch {
	case plan.IsBucket(l): // it refills its oldest usage first
		own := float64(period) * float64(n) / float64(max(l.Events, 1))
		return at.Add(time.Duration(max(float64(resetAfter)-own, 0)))
	case l.Algorithm == stint.SlidingWindow: // ResetAfter includes the next window, which cannot refund them
		return at.Add(period - time.Duration(at.UnixNano())%period)
	}
	// A refund that is sent at the last moment would reach an owner or the store in the next window.
	return at.Add(resetAfter - min(resetAfter/10, time.Second))
}
