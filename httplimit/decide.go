package httplimit

import (
	"context"

	"github.com/stint-go/stint"
)

// decide asks the taker: first for all that is in force, and if that is admitted, or nothing
// could be decided, for each dry run. ok says whether the request may go on.
func (m *limiter) decide(ctx context.Context, rulings []Ruling) (ok bool, err error) {
	ok, err = m.inForce(ctx, rulings)
	if err != nil { // of a client who hung up, the request would be done and not be counted
		ok = m.Failed != FailClosed && ctx.Err() == nil
	}
	if !ok {
		return ok, err
	}
	for i := range rulings {
		if r := &rulings[i]; r.DryRun {
			if err := m.take(ctx, r); err != nil { // which must not touch the request
				m.warn(ctx, "dry-run rate limit check failed", &Verdict{OK: true, Err: err})
			}
		}
	}
	return ok, err
}

// inForce takes for those rulings that are no dry runs.
func (m *limiter) inForce(ctx context.Context, rulings []Ruling) (ok bool, err error) {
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

// take asks for one ruling.
func (m *limiter) take(ctx context.Context, r *Ruling) (err error) {
	if r.limiter != nil {
		r.Decision, err = r.limiter.Take(ctx, r.Key, r.N)
	} else {
		r.Decision, err = m.taker.Take(ctx, r.Key, r.Policy, r.N)
	}
	r.asked = err == nil
	return err
}

// together takes for several rulings in one step.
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

// giveBack returns what was taken for a request that is not done. Only a node can.
func (m *limiter) giveBack(ctx context.Context, rulings []Ruling) {
	ctx = context.WithoutCancel(ctx) // which may be why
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
