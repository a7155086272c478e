package envoy

import (
	"context"
	"time"

	"github.com/stint-go/stint"
)

// extendWaits makes the waits of a denied request cover the costs that it has just been charged.
// A caller who came back earlier would be denied and charged again, possibly without end. See
// TestCallerWhoWaitsIsAllowed.
func (s *Service) extendWaits(ctx context.Context, checks []check) {
	// A charge reports when one more hit fits. That is also when the whole cost fits under a total,
	// which is a fixed window, but not under a limit that refills gradually.
	var peeks batch
	peeks.addPeeks(checks, func(c *check) bool { return c.blocksRetry() && c.total == nil && c.need() > 1 })
	bypassReplicas(ctx, peeks.calls, checks)
	peeks.start(ctx)
	peeks.wait()
	for _, peek := range peeks.calls {
		c, wait := &checks[peek.check], peek.decision.RetryAfter
		switch {
		case wait == stint.Never: // the cost never fits
		case c.over: // a peek that on_failure decided may lack the charge
			c.reset = max(c.reset, wait)
		case wait > 0:
			c.reset = wait
		}
	}

	// The charge can use up a limit that was not over. Envoy takes Retry-After only from the statuses
	// that are over, so those must include its wait. A quota is left out, because another may have room.
	var longest time.Duration
	for i := range checks {
		if c := &checks[i]; c.blocksRetry() && !c.over && !c.quota {
			longest = max(longest, s.untilReset(c))
		}
	}
	for i := range checks {
		if c := &checks[i]; longest > 0 && c.overLimit() {
			c.reset = max(s.untilReset(c), longest)
		}
	}
}

// bypassReplicas makes the peeks in owner mode reach their owners. This node would otherwise deny them
// from its replica, which may still lack the charge, and report too short a wait. A node does not trust
// its replica of a key just after a refund, even one of nothing. See TestWaitIsExact.
func bypassReplicas(ctx context.Context, peeks []call, checks []check) {
	var refunds batch
	for _, peek := range peeks {
		if c := &checks[peek.check]; c.mode == stint.Owner {
			refunds.add(returnCall, peek.check, c, 0)
		}
	}
	refunds.start(ctx)
	refunds.wait()
}

// blocksRetry reports whether c has been charged, and would deny the same cost now.
func (c *check) blocksRetry() bool {
	return c.state == costCounted && !c.shadow && (c.over || c.depleted || c.remaining < c.need())
}
