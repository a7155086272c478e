package store

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/stint-go/stint/internal/engine/breaker"
	"github.com/stint-go/stint/internal/engine/storeapi"
)

// This file finds out whether the backend's server forbids or lacks a command that strict limits need.

// A supportState is the result of checkSupport, and when to repeat it.
type supportState struct {
	missing         atomic.Pointer[storeapi.Unsupported] // nil if the backend supports everything
	checking        atomic.Bool
	checkedRefusals atomic.Int64 // refused calls at the last check, or notChecked
	nextCheck       int64        // used only by Run
}

// refusal reports whether the backend works, but does not allow the call.
func refusal(err error) bool {
	cause := classify(err).Cause
	return cause == causeForbidden || cause == causeScript
}

// supportInterval is the least time between two checks of what the backend supports.
const supportInterval = int64(2 * time.Second)

// checkSupport asks whether the backend supports all that limits need: at the start, after it has refused a
// call, and for as long as it does not.
func (c *Coordinator) checkSupport(ctx context.Context, now int64) {
	refusals := c.circuit.failures[causeForbidden].Load() + c.circuit.failures[causeScript].Load()
	due := refusals != c.support.checkedRefusals.Load() || c.support.missing.Load() != nil
	// A new refusal shows that the server responds, even if refusals have opened the breaker.
	unreachable := c.state().Open() && refusals <= max(c.support.checkedRefusals.Load(), 0)
	if !c.cfg.Probes || !due || unreachable || now < c.support.nextCheck {
		return
	}
	if !c.support.checking.CompareAndSwap(false, true) {
		return
	}
	c.support.nextCheck = now + supportInterval
	c.tasks.spawn(func() { // a hung shard must not delay the flushes
		defer c.support.checking.Store(false)
		ctx, cancel := context.WithTimeout(ctx, max(c.cfg.Timeout, breaker.ProbeTimeout))
		defer cancel()
		err := c.cfg.Backend.Ping(ctx)
		c.trackLateCall(err)
		if c.noteSupport(err) == nil {
			c.support.checkedRefusals.Store(refusals)
		}
	})
}

// noteSupport records the result of Backend.Ping. It returns nil if the backend has responded, because
// calls that do not need what it lacks still work.
func (c *Coordinator) noteSupport(err error) error {
	missing, ok := errors.AsType[*storeapi.Unsupported](err)
	if err != nil && !ok {
		return err
	}
	if c.support.missing.Swap(missing) == nil && ok {
		c.cfg.Logger.Error("strict store lacks a required feature", "err", missing)
	}
	return nil
}

// Unsupported returns what the backend's server forbids or lacks, or nil.
func (c *Coordinator) Unsupported() *storeapi.Unsupported { return c.support.missing.Load() }
