package httplimit

import (
	"context"
	"time"

	"github.com/stint-go/stint/internal/backoff"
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
			a.m.noteResets(r)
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

// checkpoint raises what r counts to its reported total, and settles a hold that is about to expire.
//
// A rate limit's hold cannot be renewed, and other requests could take the budget between one hold and the next.
// So the estimate of a request that runs for nearly estimateTTL becomes ordinary usage until the request ends.
// [stint.Usage.Held] and other replicas' RetryAfter then treat it as spent, and a crash does not refund it.
func (a *Admission) checkpoint(ctx context.Context, r *Ruling) error {
	if !r.byReport() {
		return nil
	}
	counted, started := r.hold.cost.counted()
	if held := r.hold.granted != nil && !started; held {
		counted = r.N
		expiring := time.Until(r.hold.expires) < 3*checkpointInterval
		if !expiring && a.reportedCost(r, 0) <= r.N {
			return nil
		}
		// The hold is settled at the estimate, because the excess may belong to a later window.
		if err := a.m.countCost(ctx, r, r.N, interimCost); err != nil {
			return err
		}
	}
	if total := a.reportedCost(r, 0); total > counted {
		return a.m.countCost(ctx, r, total, interimCost)
	}
	return nil
}
