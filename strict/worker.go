package strict

import (
	"context"
	"slices"
	"sync"
	"time"
)

// A worker is a goroutine that runs the calls of one caller after another. A new goroutine for each call would cost more
// than the call itself, for growing its stack, and for its contexts and timers.
//
// A caller owns the worker from [Store.idleWorker] until it keeps or abandons it.
type worker struct {
	jobs    chan job   // closed to end the goroutine
	results chan error // of the latest job

	// These end only once the worker has been abandoned, so a call that is in time needs no timer.
	alive    context.Context // until cancel
	cancel   context.CancelFunc
	awaiting context.Context // until then, or until the deadline of the late reply
	giveUp   context.CancelCauseFunc
}

type job struct {
	ctx context.Context
	run func(context.Context) error
}

// idleWorker returns a worker that has no call.
func (s *Store) idleWorker() *worker {
	if w := s.workers.take(); w != nil {
		return w
	}
	w := &worker{jobs: make(chan job, 2), results: make(chan error, 1)} // a call, and the job from abandon
	w.alive, w.cancel = context.WithCancel(context.Background())
	w.awaiting, w.giveUp = context.WithCancelCause(w.alive)
	s.spawn(func() {
		defer w.cancel()
		for j := range w.jobs {
			w.results <- j.run(j.ctx)
		}
	})
	return w
}

// begin starts a call, whose context has the values of caller and the given deadline.
func (w *worker) begin(caller context.Context, deadline time.Time, call func(context.Context) error) {
	w.jobs <- job{ctx: &workContext{Context: w.awaiting, values: caller, deadline: deadline}, run: call}
}

// abandon lets the call run until its deadline. The worker then passes the result to finish, and ends.
func (w *worker) abandon(caller context.Context, deadline time.Time, finish func(context.Context, error)) {
	timer := time.AfterFunc(time.Until(deadline), func() { w.giveUp(context.DeadlineExceeded) })
	w.jobs <- job{ctx: &workContext{Context: w.alive, values: caller}, run: func(ctx context.Context) error {
		timer.Stop()
		finish(ctx, <-w.results)
		return nil
	}}
	close(w.jobs)
}

// A workContext ends with one of a worker's contexts, and has a caller's values.
type workContext struct {
	context.Context
	values   context.Context
	deadline time.Time // zero if there is none
}

func (c *workContext) Deadline() (time.Time, bool) { return c.deadline, !c.deadline.IsZero() }

func (c *workContext) Err() error {
	if c.Context.Err() == nil {
		return nil
	}
	return context.Cause(c.Context)
}

// Value asks the worker's context first, because package context finds the one that it can cancel in that way.
func (c *workContext) Value(key any) any {
	if value := c.Context.Value(key); value != nil {
		return value
	}
	return c.values.Value(key)
}

// idleWorkers holds the workers that wait for a call. The zero value keeps none, which suits a Store from [New],
// because nothing would end them.
type idleWorkers struct {
	mu     sync.Mutex // a leaf lock that guards what follows
	keeps  bool
	idle   []*worker // the most recently used one is last
	unused int       // so many of them have had no call since the last trim
}

// take returns a worker, or nil.
func (p *idleWorkers) take() *worker {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := len(p.idle) - 1
	if last < 0 {
		return nil
	}
	w := p.idle[last]
	p.idle[last], p.idle, p.unused = nil, p.idle[:last], min(p.unused, last)
	return w
}

// keep takes back a worker whose call has returned.
func (p *idleWorkers) keep(w *worker) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.keeps {
		close(w.jobs)
		return
	}
	p.idle = append(p.idle, w)
}

// trim ends the workers that have had no call since the last trim.
func (p *idleWorkers) trim() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.endOldestLocked(p.unused)
}

// close ends the idle workers, and each other one after its call.
func (p *idleWorkers) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.keeps = false
	p.endOldestLocked(len(p.idle))
}

func (p *idleWorkers) endOldestLocked(n int) {
	for _, w := range p.idle[:n] {
		close(w.jobs)
	}
	p.idle = slices.Delete(p.idle, 0, n)
	p.unused = len(p.idle)
}
