package envoy

import (
	"context"
	"slices"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/callopt"
	"github.com/stint-go/stint/internal/saturate"
)

// prepare decides what needs neither a take nor a round trip: peeks, and denials that the gate would
// miss. It reports whether a previous descriptor has the same count.
func (s *Service) prepare(ctx context.Context, c *check, previous []check) (repeated bool) {
	if !c.limited() || c.refund {
		return false
	}
	for i := range previous {
		if p := &previous[i]; c.sameCount(p) {
			c.earlier += p.cost
			repeated = repeated || p.cost > 0 || c.cost > 0
		}
	}
	// A shadow limit's full gate would fail the atomic take, and repeating that costs a round trip.
	// The store's total is exact, so it needs no gate. See TestOneRoundTrip.
	if c.shadow && c.total != nil && c.mode == stint.Strict {
		c.gate = nil
	}
	c.remaining = c.ceiling()
	switch need := c.need(); {
	case c.cost == 0 && !c.remote():
		for l := range c.limiters {
			s.observe(ctx, c, l, l.PeekN(c.key, need), need)
		}
	case c.cost == 0: // decide makes the remote peek
	case c.total != nil && c.capacity == 0:
		// A rate of 0 has no gate, and a total denies nothing. The take would succeed, and its
		// refund would cost another round trip. See TestOneRoundTrip.
		c.over = true
	case c.total != nil && !c.remote():
		// A gate can be rounded up, or miss hits under another rate, and so allow what the total
		// has no room for. Peeking at the total avoids a take that settle must refund, as it does
		// in the remote modes. A denial that the gate will make is left to the take, so that the
		// node counts it.
		d := c.total.Peek(c.key)
		c.observeReset(d)
		c.remaining = c.left(c.total, d)
		c.over = c.remaining < need && (c.gate == nil || c.gate.PeekN(c.key, need).OK)
	}
	return repeated
}

// pending reports whether c's cost has been neither consumed nor denied.
func (c *check) pending() bool {
	return c.limited() && c.cost > 0 && !c.refund && !c.over && !c.taken
}

// remotePeek reports whether c has no cost, and cannot be decided from memory.
func (c *check) remotePeek() bool { return c.cost == 0 && !c.refund && c.remote() }

// takesAlone reports whether c stays out of the atomic take, because its cost can be due although
// it is over. The atomic take would fail and consume nothing, and charging the cost would then need
// a second round trip to the store. See TestOneRoundTrip.
func (s *Service) takesAlone(c *check) bool {
	return c.mode == stint.Strict && c.total != nil &&
		(s.opts.ShadowMode || c.reported && !s.opts.StopWhenOverLimit || c.quota && !c.shadow)
}

// takePending consumes the costs of all pending checks or of none, and marks those that are over.
// If ok is false, it has marked at least one, or dropped a stale gate.
func (s *Service) takePending(ctx context.Context, checks []check) (ok bool, err error) {
	if !s.shadowsFit(ctx, checks) {
		return false, nil
	}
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
		c.taken, c.has, c.remaining = ok, [2]bool{ok, ok}, c.ceiling()
		for l := range c.limiters {
			d := decisions[next]
			// A decision includes its own take, and the earlier ones of the same count. Adding
			// them back keeps deductTaken from subtracting them twice.
			for j := next; ok && j >= 0 && (j == next || c.earlier > 0); j-- {
				if t := &takes[j]; t.Limiter == l && t.Key == c.key {
					d.Remaining = saturate.Add(d.Remaining, t.N) // as it was before the request
				}
			}
			s.observe(ctx, c, l, d, c.need())
			next++
		}
	}
	return ok, nil
}

// shadowsFit reports whether the pending checks in shadow mode have room, and marks those that are over.
// The atomic take would count them as denied, so the node's metrics would show denials for requests
// that passed; see TestShadowModeIsNoDenial. Strict checks are left to it, to keep to one round trip.
func (s *Service) shadowsFit(ctx context.Context, checks []check) bool {
	var peeks, dryRuns batch
	peeks.addPeeks(checks, func(c *check) bool {
		return c.pending() && (c.shadow || s.opts.ShadowMode) && c.mode != stint.Strict
	})
	peeks.start(ctx)
	peeks.wait()
	fits := true
	for _, peek := range peeks.calls {
		fits = fits && peek.decision.OK
		// A dry run makes the node's statistics show what would have been denied. A repeated
		// descriptor gets none, because its cost alone could fit, and use the room of the first.
		if c := &checks[peek.check]; !peek.decision.OK && c.earlier == 0 {
			dryRuns.addOne(takeCall, peek.check, c, peek.limiter, c.cost)
		}
	}
	if fits {
		return true
	}
	dryRuns.start(callopt.DryRun(ctx))
	dryRuns.wait()
	for _, take := range dryRuns.calls {
		*checks[take.check].consumedBy(take.limiter) = take.decision.OK
	}
	s.finish(ctx, &peeks, checks)
	return false
}
