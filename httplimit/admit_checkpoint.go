package httplimit

import (
	"context"
	"errors"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/backoff"
	"github.com/stint-go/stint/internal/callopt"
	"github.com/stint-go/stint/internal/plan"
)

// checkpointInterval is how often the reported cost of a running request is counted.
const checkpointInterval = 10 * time.Second

// checkpoints keep a long request counted as its estimate or its reported total, whichever is higher. A request
// that ends before the first one starts no goroutine, and makes no call for them.
type checkpoints struct {
	timer  *time.Timer
	cancel context.CancelFunc
	done   chan struct{} // closed when no checkpoint is running or will run
}

// startCheckpoints starts those of an allowed request, if one of its rules takes a reported cost.
func (a *Admission) startCheckpoints() {
	needed := false
	for i := range a.verdict.Rulings {
		if r := &a.verdict.Rulings[i]; r.byReport() {
			needed = true
			r.hold.resets = a.m.resets(r)
		}
	}
	if !needed {
		return
	}
	running, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	timer := time.AfterFunc(checkpointInterval, func() {
		defer close(done)
		for running.Err() == nil {
			a.eachHold(a.checkpoint)
			_ = backoff.Sleep(running, checkpointInterval)
		}
	})
	a.checkpoints = &checkpoints{timer, cancel, done}
}

// stop ends the checkpoints, and waits for one in progress until ctx ends. A refund could otherwise overtake the
// charge that it corrects. c may be nil.
func (c *checkpoints) stop(ctx context.Context) {
	if c == nil {
		return
	}
	c.cancel()
	if c.timer.Stop() {
		close(c.done)
	}
	select {
	case <-c.done:
	case <-ctx.Done():
	}
}

// checkpoint raises what r counts to its reported total, or renews its estimate.
func (a *Admission) checkpoint(ctx context.Context, r *Ruling) error {
	if !r.byReport() {
		return nil
	}
	total := a.reportedCost(r, 0)
	counted, started := r.hold.cost.counted()
	if held := r.hold.granted != nil && !started; held {
		if total <= r.N {
			return a.m.renewEstimate(ctx, r)
		}
		// The hold is settled at the estimate, because the excess may belong to a later window.
		if err := a.m.countCost(ctx, r, r.N, interimCost); err != nil {
			return err
		}
	}
	if total > counted {
		return a.m.countCost(ctx, r, total, interimCost)
	}
	return nil
}

// renewEstimate replaces r's hold if it is about to expire, since only slots can be renewed. A charge would keep
// the estimate counted too, but it would look spent, and a crash would never refund it.
func (m *limiter) renewEstimate(ctx context.Context, r *Ruling) error {
	old := r.hold.current()
	// A limit per minute has long regained the estimate, and a new hold would take it a second time.
	regained := max(plan.Period(&r.Policy), r.ResetAfter) <= estimateTTL
	if regained || time.Until(old.expires) > 3*checkpointInterval {
		return nil
	}
	expires := time.Now().Add(estimateTTL)
	if m.budgets != nil {
		// The holds overlap, or another request could take the budget between them.
		settle, err := m.budgets.ForceHold(ctx, r.Limit, r.Key, r.N, estimateTTL)
		if err != nil {
			return err
		}
		r.hold.renewed.Store(&activeHold{settle, expires})
		return old.settle(ctx, 0)
	}
	// A daemon cannot force a hold. If the new one is denied, only the reported total counts from then on.
	if err := old.settle(ctx, 0); err != nil && !errors.Is(err, stint.ErrNoHold) {
		return err
	}
	remote := &callopt.Recorder{Context: callopt.NoBan(ctx)}
	h, err := r.backend().Hold(remote, r.Key, r.N, estimateTTL)
	if err != nil || !h.OK {
		r.hold.cost.set(r, 0, interimCost)
		return err
	}
	r.hold.renewed.Store(&activeHold{h.Settle, expires})
	return nil
}
