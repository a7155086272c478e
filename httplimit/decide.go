package httplimit

import (
	"context"

	"github.com/stint-go/stint"
)

// decide takes from the enforced limits and reports whether the request may proceed. Dry-run
// limits are consumed only if it may.
func (m *limiter) decide(ctx context.Context, rulings []Ruling) (ok bool, err error) {
	ok, err = m.enforce(ctx, rulings)
	if err != nil { // never fail open on a disconnect: that would let a client avoid being counted
		ok = m.Failed != FailClosed && ctx.Err() == nil
	}
	if !ok {
		return ok, err
	}
	for i := range rulings {
		if r := &rulings[i]; r.DryRun {
			if err := m.take(ctx, r); err != nil { // a failed dry run must not affect the request
				m.warn(ctx, "dry-run rate limit check failed", &Verdict{OK: true, Err: err})
			}
		}
	}
	return ok, err
}

// enforce takes from the limits that are not dry runs.
func (m *limiter) enforce(ctx context.Context, rulings []Ruling) (ok bool, err error) {
	several := 0
	for i := range rulings {
		if !rulings[i].DryRun {
			several++
		}
	}
	if several > 1 && m.all != nil {
		return m.together(ctx, rulings, several)
	}
	for i := range rulings {
		r := &rulings[i]
		if r.DryRun {
			continue
		}
		if err := m.take(ctx, r); err != nil || !r.OK {
			return false, err
		}
	}
	return true, nil
}

// take fills in the decision of one ruling.
func (m *limiter) take(ctx context.Context, r *Ruling) (err error) {
	if r.limiter != nil {
		r.Decision, err = r.limiter.Take(ctx, r.Key, r.N)
	} else {
		r.Decision, err = m.taker.Take(ctx, r.Key, r.Policy, r.N)
	}
	r.asked = err == nil
	return err
}

// together takes from several limits with one TakeAll call.
func (m *limiter) together(ctx context.Context, rulings []Ruling, several int) (ok bool, err error) {
	takes, into := make([]stint.Take, 0, several), make([]stint.Decision, several)
	for i := range rulings {
		if r := &rulings[i]; !r.DryRun {
			takes = append(takes, stint.Take{Limit: r.Policy, Limiter: r.limiter, Key: r.Key, N: r.N})
		}
	}
	if ok, err = m.all.TakeAll(ctx, takes, into); err != nil {
		return false, err
	}
	for i := range rulings {
		if r := &rulings[i]; !r.DryRun {
			r.Decision, into = into[0], into[1:]
			r.asked = true
		}
	}
	return ok, nil
}

// refund returns the events of a request that was not served. Only a node supports refunds.
func (m *limiter) refund(ctx context.Context, rulings []Ruling) {
	ctx = context.WithoutCancel(ctx) // cancellation may be the reason for the refund
	for i := range rulings {
		var err error
		switch r := &rulings[i]; {
		case !r.asked || !r.OK:
		case r.limiter != nil:
			_, err = r.limiter.Return(ctx, r.Key, r.N)
		case m.node != nil:
			_, err = m.node.Return(ctx, r.Key, r.Policy, r.N)
		}
		if err != nil {
			m.warn(ctx, "refund for an unserved request failed", &Verdict{Err: err})
		}
	}
}
