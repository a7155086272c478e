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
// A call that fails may have been counted, so it is not repeated. A daemon's client therefore loses the part of a
// cost that it sends during an outage. A node has its own fallbacks, except for a refund after a total has fallen.
func (m *limiter) countCost(ctx context.Context, r *Ruling, cost int64, kind costKind) error {
	c := &r.hold.cost
	c.calls.Add(1)
	defer c.calls.Add(-1)
	defer r.hold.estimate.end(cost)
	difference, first := c.set(r, cost, kind)
	if h := r.hold.granted; first && h != nil {
		// A hold that is long expired cannot be settled, so its cost is charged below.
		if err := r.hold.current().settle(ctx, cost); !r.hold.expired(err) {
			heldAt := r.hold.expires.Add(-estimateTTL)
			c.add(charge{cost, countsUntil(&r.Policy, heldAt, h.ResetAfter), r.hold.resets})
			return err
		}
	}
	switch {
	case r.decided && !r.OK: // a dry run does not count what it would have denied
	case difference > 0:
		return m.charge(ctx, r, difference)
	case difference < 0:
		m.refund(ctx, r, -difference)
	}
	return nil
}

// charge consumes n events of r's key without a check.
func (m *limiter) charge(ctx context.Context, r *Ruling, n int64) error {
	now, resets := time.Now(), m.resets(r)
	d, err := r.backend().Charge(ctx, r.Key, n)
	if err == nil {
		r.hold.cost.add(charge{n, countsUntil(&r.Policy, now, d.ResetAfter), resets})
	}
	return err
}

func (m *limiter) resets(r *Ruling) uint64 {
	if m.budgets == nil {
		return 0
	}
	return m.budgets.Resets(r.Limit)
}

// set changes the total, and returns how many events to charge, or to refund if negative. first reports that the
// caller must end the hold.
//
// It refunds only events that still count. For example, a stream has been charged 900 in January, and ends in
// February at a cost of 400. A refund of 500 would come out of February's usage, so the total stays 900.
func (c *runningCost) set(r *Ruling, cost int64, kind costKind) (difference int64, first bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.final && kind == interimCost {
		return 0, false
	}
	before, first := c.total, !c.started
	c.started, c.final = true, kind == finalCost
	c.total = max(c.total, cost)
	for i := len(c.charges) - 1; i >= 0 && c.total > cost; i-- {
		refund := min(c.total-cost, c.charges[i].refundable(r))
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
	// While a store fails, a policy's ResetAfter is not the window's. But no charge ends before an earlier one.
	if last := len(c.charges) - 1; last >= 0 && added.until.Before(c.charges[last].until) {
		added.until = c.charges[last].until
	}
	c.charges = append(c.charges, added)
	if len(c.charges) > maxCharges {
		c.charges = c.charges[1:]
	}
}

// A charge is events that were counted at one time.
type charge struct {
	events int64
	until  time.Time // see countsUntil
	resets uint64    // the node's count of resets before the charge
}

// refundable returns how many of the events are sure to still count against r's key. As in
// [stint.Reservation.Cancel], a bucket's whole refill counts against them, even if it had older usage.
//
// A daemon's client cannot know of a reset, and a node without gossip knows only its own.
func (c charge) refundable(r *Ruling) int64 {
	if node := r.m.budgets; node != nil && node.ResetSince(r.Limit, r.Key, c.resets) {
		return 0
	}
	l, late := &r.Policy, time.Since(c.until)
	if late < 0 {
		return c.events
	}
	refilled := float64(l.Events) * float64(late) / float64(plan.Period(l))
	if plan.IsBucket(l) && refilled < float64(c.events) {
		return c.events - int64(refilled)
	}
	return 0
}

// countsUntil returns until when events can be refunded in full. They were counted at the given time, by a decision
// with the given ResetAfter. It uses only what every taker reports, so it misses a later change of rate.
func countsUntil(l *stint.Limit, at time.Time, resetAfter time.Duration) time.Time {
	switch period := plan.Period(l); {
	case plan.IsBucket(l):
		return at
	case l.Algorithm == stint.SlidingWindow: // ResetAfter includes the next window, which cannot refund them
		return at.Add(period - time.Duration(at.UnixNano())%period)
	}
	// A refund that is sent at the last moment would reach an owner or the store in the next window.
	return at.Add(resetAfter - min(resetAfter/10, time.Second))
}
