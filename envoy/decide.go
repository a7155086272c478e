package envoy

import (
	"context"
	"slices"
	"time"

	"github.com/stint-go/stint"
)

// stackChecks is the number of descriptors for which a decision's slices stay on the stack.
const stackChecks = 4

// A check is one descriptor of a request. It is zero if no rule applies.
type check struct {
	counter
	policy *policy
	rule   *rule // nil for a limit sent in the request
	stats  *hitCounts
	key    string
	cost   int64
	// earlier is the cost of the request's previous descriptors with the same count.
	earlier int64

	shadow, quota bool
	ownCost       bool // the descriptor has a hits_addend
	refund        bool

	over      bool
	taken     bool          // cost has been consumed
	remaining int64         // may be negative; excludes the request's hits until deductTaken
	reset     time.Duration // according to the gate
}

func (c *check) limited() bool { return c.total != nil || c.gate != nil }

// pending reports whether c's cost has been neither consumed nor denied.
func (c *check) pending() bool {
	return c.limited() && c.cost > 0 && !c.refund && !c.over && !c.taken
}

// sameCount reports whether the hits of p count against c, which must be limited.
func (c *check) sameCount(p *check) bool {
	return p.total == c.total && p.key == c.key && p.limited() && !p.refund
}

// overLimit reports whether c's status is OVER_LIMIT.
func (c *check) overLimit() bool { return c.over && !c.shadow }

// exceeded reports whether any plain limit is over, or every quota limit.
func exceeded(checks []check) bool {
	quotaOver, quotaLeft := false, false
	for i := range checks {
		switch c := &checks[i]; {
		case c.overLimit() && !c.quota:
			return true
		case c.overLimit():
			quotaOver = true
		case c.limited() && c.quota && !c.refund:
			quotaLeft = true
		}
	}
	return quotaOver && !quotaLeft
}

func (s *Service) denies(checks []check) bool { return !s.opts.ShadowMode && exceeded(checks) }

// decide applies refunds, finds the checks that are over and consumes what the request costs.
func (s *Service) decide(ctx context.Context, checks []check) error {
	for i := range checks {
		if c := &checks[i]; c.limited() && c.refund {
			if err := s.refund(ctx, c); err != nil {
				return err
			}
		}
	}
	for i := range checks {
		s.prepare(&checks[i], checks[:i])
	}
	if s.denies(checks) {
		for i := range checks {
			if c := &checks[i]; c.pending() {
				s.peek(c, c.earlier+c.cost)
			}
		}
	}
	// A request can pass with shadow and quota limits over, so repeat without those.
	for done := false; !done && !s.denies(checks); {
		var err error
		if done, err = s.takePending(ctx, checks); err != nil {
			return err
		}
	}
	err := s.settle(ctx, checks)
	deductTaken(checks)
	return err
}

// settle charges the costs that are due but were not taken, and refunds those that are not due.
func (s *Service) settle(ctx context.Context, checks []check) error {
	denied := s.denies(checks)
	for i := range checks {
		c := &checks[i]
		if !c.limited() || c.cost == 0 || c.refund {
			continue
		}
		switch due := !denied || c.ownCost && (c.over || !s.opts.StopWhenOverLimit); {
		case due && !c.taken:
			if err := c.charge(ctx); err != nil {
				return err
			}
		case !due && c.taken:
			// An error would make Envoy pass the request. A failed refund only overcounts.
			c.taken = c.undo(context.WithoutCancel(ctx)) != nil
		}
	}
	return nil
}

// deductTaken subtracts from what remains of each check the costs consumed up to and including it.
func deductTaken(checks []check) {
	for i := range checks {
		c := &checks[i]
		for j := i; j >= 0 && (j == i || c.earlier > 0); j-- {
			if p := &checks[j]; p.taken && c.sameCount(p) {
				c.remaining -= p.cost
			}
		}
	}
}

// refund applies negative hits, which are never over the limit.
func (s *Service) refund(ctx context.Context, c *check) error {
	if c.total != nil && (c.gate == nil || c.left(c.total, c.total.Peek(c.key)) < c.left(c.gate, c.gate.Peek(c.key))) {
		if mark, key, err := s.counters.staleMark(c); err == nil { // without it, gates only overcount
			if _, err := mark.Charge(ctx, key, 1); err != nil {
				return err
			}
		}
	}
	if err := c.undo(ctx); err != nil {
		return err
	}
	s.peek(c, 0)
	c.over = false
	return nil
}

// prepare handles what needs no take: peeks, and denials that the gate would miss.
func (s *Service) prepare(c *check, previous []check) {
	if !c.limited() || c.refund {
		return
	}
	for i := range previous {
		if p := &previous[i]; c.sameCount(p) {
			c.earlier += p.cost
		}
	}
	switch need := c.earlier + c.cost; {
	case c.cost == 0:
		// Denied hits are not counted, so a count may never exceed its limit. Ask for one more.
		s.peek(c, need+1)
	case c.capacity == 0:
		c.over = true
	case c.total != nil && (s.opts.Mode == stint.Shared || s.opts.Mode == stint.Local):
		// In the other modes this would cost a round trip, so the take is made and refunded.
		c.remaining = c.left(c.total, c.total.Peek(c.key))
		c.over = c.remaining < need && (c.gate == nil || c.gate.PeekN(c.key, need).OK)
	}
}

// takePending consumes the costs of all pending checks or of none, and marks those that are over.
// If ok is false, it has marked at least one, or dropped a stale gate.
func (s *Service) takePending(ctx context.Context, checks []check) (ok bool, err error) {
	takes := make([]stint.Take, 0, 2*stackChecks)
	for i := range checks {
		if c := &checks[i]; c.pending() {
			for l := range c.limiters {
				takes = append(takes, stint.Take{Limiter: l, Key: c.key, N: c.cost})
			}
		}
	}
	if len(takes) == 0 {
		return true, nil
	}
	decisions := slices.Grow(make([]stint.Decision, 0, 2*stackChecks), len(takes))[:len(takes)]
	if ok, err = s.node.TakeAll(ctx, takes, decisions); err != nil {
		return false, err
	}
	next := 0
	for i := range checks {
		c := &checks[i]
		if !c.pending() {
			continue
		}
		c.taken, c.remaining = ok, c.capacity
		for l := range c.limiters {
			d := decisions[next]
			for j := next; ok && j >= 0 && (j == next || c.earlier > 0); j-- {
				if t := &takes[j]; t.Limiter == l && t.Key == c.key {
					d.Remaining += t.N // as it was before the request
				}
			}
			s.observe(c, l, d, c.earlier+c.cost)
			next++
		}
	}
	return ok, nil
}

// limiters yields the total and the gate, where present.
func (c *counter) limiters(yield func(*stint.Limiter) bool) {
	if (c.total == nil || yield(c.total)) && c.gate != nil {
		yield(c.gate)
	}
}

// left returns what remains of the capacity according to a decision of l.
func (c *counter) left(l *stint.Limiter, d stint.Decision) int64 {
	if l == c.total {
		return c.capacity - (totalCapacity - d.Remaining)
	}
	return d.Remaining - c.rounding
}

// observe merges a decision of l into c, which is over unless need more hits fit.
func (s *Service) observe(c *check, l *stint.Limiter, d stint.Decision, need int64) {
	if l == c.gate && c.total != nil && c.left(l, d) < c.remaining {
		if mark, key, err := s.counters.staleMark(c); err == nil && !mark.Peek(key).OK {
			c.gate = nil
			return
		}
	}
	c.remaining, c.reset = min(c.remaining, c.left(l, d)), resetAfter(d)
	c.over = c.over || !d.OK || c.total != nil && c.remaining < need
}

func resetAfter(d stint.Decision) time.Duration {
	if d.OK {
		return d.ResetAfter
	}
	return d.RetryAfter
}

func (s *Service) peek(c *check, need int64) {
	c.remaining = c.capacity
	for l := range c.limiters {
		s.observe(c, l, l.PeekN(c.key, need), need)
	}
}

// charge consumes c's cost whether or not it fits.
func (c *check) charge(ctx context.Context) error {
	c.taken = true
	for l := range c.limiters {
		d, err := l.Charge(ctx, c.key, c.cost)
		if err != nil {
			return err
		}
		c.reset = resetAfter(d)
	}
	return nil
}

// undo refunds c's cost.
func (c *check) undo(ctx context.Context) error {
	for l := range c.limiters {
		if _, err := l.Return(ctx, c.key, c.cost); err != nil {
			return err
		}
	}
	return nil
}
