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
	// ruleGate is the gate of the rule that the request's limit overrides. It gets refunds too.
	ruleGate *stint.Limiter

	shadow, quota bool
	ownCost       bool // the descriptor has a hits_addend
	refund        bool

	over      bool
	taken     bool          // cost has been consumed
	remaining int64         // negative if the total exceeds the capacity
	reset     time.Duration // according to the gate
}

func (c *check) limited() bool { return c.total != nil || c.gate != nil }

// pending reports whether c's cost has been neither consumed nor denied.
func (c *check) pending() bool {
	return c.limited() && c.cost > 0 && !c.refund && !c.over && !c.taken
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
		case c.limited() && c.quota:
			quotaLeft = true
		}
	}
	return quotaOver && !quotaLeft
}

func (s *Service) denies(checks []check) bool { return !s.opts.ShadowMode && exceeded(checks) }

// decide finds the checks that are over and consumes what the request costs.
func (s *Service) decide(ctx context.Context, checks []check) error {
	for i := range checks {
		if err := s.prepare(ctx, &checks[i], checks[:i]); err != nil {
			return err
		}
	}
	if s.denies(checks) {
		for i := range checks {
			if c := &checks[i]; c.pending() {
				c.peek(c.earlier + c.cost)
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
			if c.undo(context.WithoutCancel(ctx)) == nil {
				c.taken, c.remaining = false, c.remaining+c.earlier+c.cost
			}
		}
	}
	return nil
}

// prepare handles what needs no take: refunds, peeks, and denials that the gate would miss.
func (s *Service) prepare(ctx context.Context, c *check, previous []check) error {
	if !c.limited() {
		return nil
	}
	for i := range previous {
		if p := &previous[i]; p.total == c.total && p.key == c.key && p.limited() && !p.refund {
			c.earlier += p.cost
		}
	}
	switch need := c.earlier + c.cost; {
	case c.refund:
		err := c.undo(ctx)
		if err == nil && c.ruleGate != nil {
			_, err = c.ruleGate.Return(ctx, c.key, c.cost)
		}
		if err != nil {
			return err
		}
		c.peek(0)
		c.over = false
	case c.cost == 0:
		c.peek(need + 1)
		c.remaining -= c.earlier
	case c.capacity == 0:
		c.over = true
	case c.total != nil && (s.opts.Mode == stint.Shared || s.opts.Mode == stint.Local):
		// In the other modes this would cost a round trip, so the take is made and refunded.
		c.remaining = c.left(c.total, c.total.Peek(c.key))
		c.over = c.remaining < need && (c.gate == nil || c.gate.PeekN(c.key, need).OK)
	}
	return nil
}

// takePending consumes the costs of all pending checks or of none, and marks those that are over.
// If ok is false, it has marked at least one.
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
	for i := range checks {
		c := &checks[i]
		if !c.pending() {
			continue
		}
		need := c.earlier + c.cost
		if ok {
			need = 0
		}
		c.taken, c.remaining = ok, c.capacity
		for l := range c.limiters {
			c.observe(l, decisions[0], need)
			decisions = decisions[1:]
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
func (c *check) observe(l *stint.Limiter, d stint.Decision, need int64) {
	c.remaining, c.reset = min(c.remaining, c.left(l, d)), d.ResetAfter
	c.over = c.over || !d.OK || c.total != nil && c.remaining < need
	if !d.OK {
		c.reset = d.RetryAfter
	}
}

func (c *check) peek(need int64) {
	c.remaining = c.capacity
	for l := range c.limiters {
		c.observe(l, l.PeekN(c.key, need), need)
	}
}

// charge consumes c's cost whether or not it fits, and leaves c.over unchanged.
func (c *check) charge(ctx context.Context) error {
	over := c.over
	c.taken, c.remaining = true, c.capacity
	for l := range c.limiters {
		d, err := l.Charge(ctx, c.key, c.cost)
		if err != nil {
			return err
		}
		c.observe(l, d, 0)
	}
	c.over = over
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
