package store

import (
	"context"
	"sync"
	"time"

	"github.com/stint-go/stint/internal/callopt"
)

// A container that has used its CPU quota is paused for longer than the default timeout. When it runs
// again, the timeout would end a call whose response is waiting in the socket. The default timeout
// therefore passes in steps, and a step that ends late does not count.

const (
	timeoutSteps = 5
	// maxPauses bounds the wait of a process that is late at every step.
	maxPauses = 5
)

// withTimeout is [context.WithTimeout] for a wait for the backend. It ends by the cutoff of
// callopt.WithFallback. With Config.SkipsPauses, it leaves out the time in which the process did not run.
//
// The default timeout of 50 ms passes in steps of 10 ms. A step that takes over 20 ms is repeated, five times at most.
// The context still reports the original deadline, so only a backend that waits for Done gets the extra time. A pause
// can still time out a refund, settlement, renewal or ban.
//
// A StrictTimeout that the user sets is never extended, nor is a context's deadline.
func (c *Coordinator) withTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if budget := callopt.Budget(ctx, timeout); budget < timeout || !c.cfg.SkipsPauses {
		return context.WithTimeout(ctx, budget)
	}
	now := time.Now()
	t := &runningTimeout{
		Context: ctx, deadline: now.Add(timeout), done: make(chan struct{}),
		countdown: countdown{left: timeout, step: timeout / timeoutSteps}, steppedAt: now,
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timer = time.AfterFunc(t.countdown.step, t.tick)
	if ctx.Done() != nil {
		t.detach = context.AfterFunc(ctx, func() { t.end(ctx.Err()) })
	}
	return t, func() { t.end(context.Canceled) }
}

// A countdown is the running time that remains of a timeout.
type countdown struct {
	left, step time.Duration
	pauses     int
}

// advance counts a step that took elapsed, and returns the length of the next, or 0 at the end.
func (c *countdown) advance(elapsed time.Duration) time.Duration {
	if paused := elapsed > 2*c.step; paused && c.pauses < maxPauses {
		c.pauses++
		return c.step
	}
	c.left -= elapsed
	return max(min(c.left, c.step), 0)
}

// A runningTimeout is a context that ends with its countdown or its parent.
type runningTimeout struct {
	context.Context
	deadline time.Time
	done     chan struct{}

	mu        sync.Mutex // a leaf lock that guards what follows
	countdown countdown
	steppedAt time.Time
	timer     *time.Timer
	detach    func() bool // from the parent; nil if that never ends
	err       error
}

// Deadline returns when t ends if there is no pause, so that a backend which only sets socket deadlines
// notices an outage in time.
func (t *runningTimeout) Deadline() (time.Time, bool) {
	if parent, ok := t.Context.Deadline(); ok && parent.Before(t.deadline) {
		return parent, true
	}
	return t.deadline, true
}

// Done implements [context.Context].
func (t *runningTimeout) Done() <-chan struct{} { return t.done }

// Err implements [context.Context].
func (t *runningTimeout) Err() error {
	if err := t.Context.Err(); err != nil {
		t.end(err) // the parent's notification is asynchronous
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.err
}

func (t *runningTimeout) tick() {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	next := callopt.Budget(t.Context, t.countdown.advance(now.Sub(t.steppedAt)))
	t.steppedAt = now
	if next == 0 {
		t.endLocked(context.DeadlineExceeded)
	} else if t.err == nil {
		t.timer.Reset(next)
	}
}

func (t *runningTimeout) end(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.endLocked(err)
}

func (t *runningTimeout) endLocked(err error) {
	if t.err != nil {
		return
	}
	t.err = err
	close(t.done)
	t.timer.Stop()
	if t.detach != nil {
		t.detach()
	}
}
