package httplimit

import (
	"context"
	"errors"

	"github.com/stint-go/stint"
)

// A Checker makes the middleware's decisions without an HTTP request, for adapters to other
// protocols such as package grpclimit. It is safe for concurrent use.
type Checker struct{ m *limiter }

// NewChecker returns a Checker that uses the options DryRun, SlotWait, SlotQueue, Failed and Logger.
// It validates any Rules and defines their limits as [New] does, but applies
// only what is passed to [Checker.Do].
func NewChecker(taker stint.Taker, options Options) (*Checker, error) {
	m := &limiter{taker: taker, Options: options}
	if err := errors.Join(m.prepare(nil)...); err != nil {
		return nil, err
	}
	return &Checker{m}, nil
}

// Do decides asks together and passes the verdict to decided, unless no ask applies. If decided
// returns an error or the verdict is not OK, Do returns the result of decided. Otherwise it waits
// for a leaky bucket's delay and calls serve, whose result is the status for [CountIf]. Holds last
// until serve returns or panics.
//
// If ctx would end during the delay, Do gives up the events as [New] describes, and returns an error.
func (c *Checker) Do(ctx context.Context, asks []Ask, decided func(*Verdict) error, serve func(context.Context) (status int)) error {
	x := &exchange{Context: ctx}
	v := &x.verdict
	if v.Rulings = c.m.chosen(asks, x.few[:0]); len(v.Rulings) == 0 {
		serve(ctx)
		return nil
	}
	if startLeases(v.Rulings) {
		defer c.m.endLeases(ctx, v.Rulings)
	}
	v.OK, v.Err = c.m.decideWithOverrides(ctx, v.Rulings)
	c.m.log(ctx, v)
	if err := decided(v); err != nil || !v.OK {
		return err
	}
	if _, err := c.m.await(ctx, v, nil); err != nil {
		return err
	}
	if res, _ := startResult(v.Rulings); res != nil {
		res.status = serve(res.attach(x))
		res.returned = true
	} else {
		serve(x)
	}
	return nil
}

// Reason returns a sentence that tells the client why r denied its request, or "" if r did not.
// It does not contain the key.
func (r *Ruling) Reason() string {
	if !r.asked || r.OK || r.DryRun {
		return ""
	}
	return sentence(r, r.Banned)
}
