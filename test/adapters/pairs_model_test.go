package adapters

import (
	"slices"
	"time"

	"github.com/stint-go/stint"
)

// inProgressHint is the Retry-After of a request that only requests in progress keep out.
const inProgressHint = time.Second

// A budget is the model of one key under one rule. It replays every charge for each answer.
type budget struct {
	rule        pairRule
	key         string
	limit       stint.Limit // the key's plan, if it has one
	charges     []*charge   // oldest first
	bannedUntil time.Time
}

// A charge is what one request consumes from a budget.
type charge struct {
	budget *budget
	at     time.Time
	n      int64
	held   bool // a slot, or an estimate that may be refunded
}

func (b *budget) charge(n int64, held bool) *charge {
	c := &charge{b, time.Now(), n, held}
	b.charges = append(b.charges, c)
	return c
}

// settle refunds what c has above cost, or charges the difference now.
func (c *charge) settle(cost int64) {
	if cost > c.n {
		c.budget.charge(cost-c.n, false)
	}
	c.n, c.held = min(c.n, cost), false
}

// untilFits returns how long it takes until n events fit, if nothing is refunded.
func (b *budget) untilFits(n int64) time.Duration {
	if b.limit.Algorithm == stint.TokenBucket {
		interval := b.limit.Per / time.Duration(b.limit.Events)
		var full time.Time
		for _, c := range b.charges {
			if c.at.After(full) {
				full = c.at
			}
			full = full.Add(time.Duration(c.n) * interval)
		}
		return max(0, time.Until(full.Add(time.Duration(n)*interval-b.limit.Per)))
	}
	for _, c := range slices.Backward(b.charges) {
		n += c.n
		switch {
		case n <= b.limit.Events:
		case b.rule.has(withSlot):
			return inProgressHint
		default:
			return max(0, time.Until(c.at.Add(b.limit.Per)))
		}
	}
	return 0
}

func (b *budget) banned() bool { return time.Now().Before(b.bannedUntil) }

// exceeded reports whether n events are too many even if every estimate is refunded. A decision
// does not show debt, so a key that is in debt counts as one with nothing left.
func (b *budget) exceeded(n int64) bool {
	available := b.unused()
	for _, c := range b.charges {
		if c.held && !b.rule.has(withSlot) {
			available += c.n
		}
	}
	return n > available
}

// retryAfter returns the wait for n events, or 0 if they are allowed.
func (b *budget) retryAfter(n int64) time.Duration {
	wait := b.untilFits(n)
	if b.banned() || b.exceeded(n) {
		return max(wait, time.Until(b.bannedUntil))
	}
	if b.rule.has(withReportedCost) && wait <= 2*time.Minute {
		return wait
	}
	return min(wait, inProgressHint)
}

func (b *budget) remaining() int64 {
	if b.banned() {
		return 0
	}
	return b.unused()
}

func (b *budget) unused() (n int64) {
	for n < b.limit.Events && b.untilFits(n+1) == 0 {
		n++
	}
	return n
}

// estimate returns what req must fit into the rule to be allowed.
func (r pairRule) estimate(req pairRequest) int64 {
	if r.has(withCost) {
		return req.cost
	}
	return 1
}

// finalCost returns what an allowed request has consumed once it has ended.
func (r pairRule) finalCost(req pairRequest) int64 {
	switch {
	case r.has(withSlot), r.has(withFailures) && !req.fails, r.has(withSuccesses) && req.fails:
		return 0
	case r.has(withReportedCost):
		return req.reported
	}
	return r.estimate(req)
}
