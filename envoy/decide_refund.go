package envoy

import (
	"context"
	"slices"
)

// refund applies negative hits, which are never over the limit. Refunds for one key run one after
// another. If they ran concurrently, the status of the first could include the second.
func (s *Service) refund(ctx context.Context, checks []check) {
	start := 0
	for i := range checks {
		c := &checks[i]
		if c.refund && slices.ContainsFunc(checks[start:i], func(p check) bool { return p.refund && p.key == c.key }) {
			s.refundDistinct(ctx, checks[start:i])
			start = i
		}
	}
	s.refundDistinct(ctx, checks[start:])
}

// refundDistinct applies refunds that have different keys, and so may run concurrently.
func (s *Service) refundDistinct(ctx context.Context, checks []check) {
	var returns, peeks batch // with matching calls
	for i := range checks {
		if c := &checks[i]; c.action() == refundAction {
			returns.add(returnCall, i, c, c.cost)
			peeks.add(peekCall, i, c, 0)
			c.remaining = c.ceiling()
		}
	}
	if len(returns.calls) == 0 {
		return
	}

	returns.start(ctx) // before the peeks, which report what remains afterwards
	returns.wait()
	peeks.start(ctx)
	peeks.wait()

	leftBefore := func(c *check, i int) int64 {
		return c.left(peeks.calls[i].limiter, peeks.calls[i].decision) - returns.calls[i].refunded
	}
	for i, call := range peeks.calls {
		c := &checks[call.check]
		// A refund reaches only the gate of its own rate. If the total had more hits than that gate,
		// another rate's gate has counted them, and would go on denying hits that now fit. The mark
		// makes observe ignore that gate. See TestRefundUnderAnotherRate.
		if call.limiter == c.total && (c.gate == nil || leftBefore(c, i) < leftBefore(c, i+1)) {
			if mark, key, err := s.counters.staleMark(c); err == nil { // without it, gates only overcount
				_, _ = mark.Charge(ctx, key, 1)
			}
		}
	}

	s.finish(ctx, &peeks, checks)
	for _, call := range peeks.calls {
		checks[call.check].over = false
	}
}
