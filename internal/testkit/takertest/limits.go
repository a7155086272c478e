package takertest

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
	"time"

	"github.com/stint-go/stint"
)

// setLimit activates a limit definition on every Taker.
func (r *Rig) setLimit(l stint.Limit) {
	r.Helper()
	for _, taker := range r.Takers {
		r.must(taker.SetLimit(l))
	}
	r.Sync()
}

// redefined checks that usage survives lowering a limit until nothing remains, and raising the limit again.
func redefined(r *Rig, l stint.Limit) {
	r.take(r.key(), l, 70)
	less, more := l, l
	less.Events, more.Events = 50, 200
	isBucket := l.Algorithm == stint.TokenBucket || l.Algorithm == stint.LeakyBucket
	if isBucket { // it keeps no more than its burst
		less.Events = 70
	}
	r.setLimit(less)
	if d := r.take(r.key(), less, 1); d.OK || d.Remaining != 0 {
		r.Errorf("got %+v under %s, with 70 used", d, less)
	}
	if d := r.take(r.key(), less, 0); d.OK != isBucket || d.Remaining != 0 {
		r.Errorf("got %+v for a peek under %s, with 70 used", d, less)
	}
	r.checkRemaining(0, r.key(), less)
	r.setLimit(more)
	r.checkRemaining(130, r.key(), more)
	if isBucket && r.Mode == stint.Strict {
		// Redis dates a change by its age, so a delayed call dates it late. Without the pause, that
		// call can place the lower burst after the next take, and cap the usage at 70 again.
		r.pause(time.Second)
	}
	if d := r.take(r.key(), more, 130); !d.OK || d.Remaining != 0 {
		r.Errorf("got %+v taking the remainder under %s", d, more)
	}
	r.setLimit(l)
	r.checkRemaining(0, r.key(), l)
	if got, err := r.next().Reset(bg, r.key(), l); err != nil || got < 100 {
		r.Errorf("got %d, %v for a reset", got, err)
	}
	r.Sync()
	r.checkRemaining(100, r.key(), l)
}

// concurrentTakes checks that concurrent callers get the limit's capacity, and no more unless
// there is replication lag.
func concurrentTakes(r *Rig, l stint.Limit) {
	const workers, perWorker = 20, 10
	var allowed atomic.Int64
	var failed atomic.Pointer[error]
	done := make(chan struct{})
	for i := range workers {
		taker := r.Takers[i%len(r.Takers)]
		go func() {
			defer func() { done <- struct{}{} }()
			for range perWorker {
				d, err := taker.Take(bg, r.key(), l, 1)
				if err != nil {
					failed.Store(&err)
				}
				allowed.Add(b2i(d.OK))
			}
		}()
	}
	for range workers {
		<-done
	}
	r.Sync()
	if err := failed.Load(); err != nil {
		r.Fatal(*err)
	}
	got, upper := allowed.Load(), int64(100)
	if !r.exact() {
		upper = 100 * int64(len(r.Takers)) // each Taker may allow the full limit before replication
	}
	if got < 100 || got > upper {
		r.Errorf("allowed %d of %d, want 100 to %d", got, workers*perWorker, upper)
	}
	r.checkRemaining(0, r.key(), l)
}

// A waiter is a Taker that supports Wait. Nodes do; stores do not.
type waiter interface {
	Wait(ctx context.Context, key string, l stint.Limit, n int64) error
}

// wait checks that Wait fails immediately if it cannot meet its deadline, and otherwise succeeds.
func wait(r *Rig, l stint.Limit) {
	taker, ok := r.next().(waiter)
	if !ok {
		return
	}
	if err := taker.Wait(bg, r.key(), l, 101); !errors.Is(err, stint.ErrNever) {
		r.Errorf("Wait over capacity: got %v, want ErrNever", err)
	}
	r.must(taker.Wait(bg, r.key(), l, 100))
	r.Sync()
	ctx, stop := context.WithTimeout(bg, 10*time.Second)
	defer stop()
	before := time.Now()
	err := taker.Wait(ctx, r.key(), l, 1)
	if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
		r.Errorf("got %v after %v", err, time.Since(before))
	}
	r.checkRemaining(0, r.key(), l)
	l.Name, l.Events, l.Per = "quick", 5, 200*time.Millisecond
	for range 3 {
		r.must(taker.Wait(bg, r.key(), l, 4))
	}
}

// waitAll checks that WaitAll adds up its takes, consumes nothing if it fails, and otherwise waits.
func waitAll(r *Rig, l stint.Limit) {
	taker, ok := r.next().(interface {
		WaitAll(ctx context.Context, takes []stint.Take) error
	})
	if !ok {
		return
	}
	key, other := r.key(), r.key()+" too"
	takes := func(l stint.Limit, a, b int64) []stint.Take {
		return []stint.Take{{Limit: l, Key: key, N: a}, {Limit: l, Key: other}, {Limit: l, Key: key, N: b}}
	}
	if err := taker.WaitAll(bg, takes(l, 60, 41)); !errors.Is(err, stint.ErrNever) {
		r.Errorf("WaitAll over capacity: got %v, want ErrNever", err)
	}
	if err := taker.WaitAll(bg, takes(l, 1, -1)); err == nil {
		r.Errorf("WaitAll accepted a negative count")
	}
	r.must(taker.WaitAll(bg, nil))
	r.must(taker.WaitAll(bg, takes(l, 60, 40)))
	r.Sync()
	ctx, stop := context.WithTimeout(bg, 10*time.Second)
	defer stop()
	if late, ok := errors.AsType[*stint.WaitError](taker.WaitAll(ctx, takes(l, 1, 1))); !ok || ctx.Err() != nil {
		r.Errorf("got %v, want a WaitError at once", late)
	}
	r.Sync()
	r.checkRemaining(0, key, l)
	r.checkRemaining(99, other, l)
	l.Name, l.Events, l.Per = "quick", 5, 200*time.Millisecond
	for range 2 {
		r.must(taker.WaitAll(bg, takes(l, 2, 2)))
	}
}

// alternating checks a limit of one event per 30 s across Takers called in turn.
func alternating(r *Rig) {
	l := stint.Limit{Name: "slow", Events: 1, Per: 30 * time.Second, Mode: r.Mode}
	since := time.Now()
	if d := r.take(r.key(), l, 1); !d.OK {
		r.Errorf("got %+v", d)
	}
	for range 6 {
		d := r.take(r.key(), l, 1)
		if d.OK && time.Since(since) < l.Per {
			r.Errorf("got %+v within 30 s", d)
		}
		r.checkCountdown("RetryAfter", d.RetryAfter, l.Per, since)
	}
}

// unmetered checks the Unlimited and Blocked limits.
func unmetered(r *Rig) {
	if r.Bare {
		return // these limits never reach a store
	}
	unlimited, blocked := stint.Unlimited().WithName("open").WithMode(r.Mode), stint.Blocked().WithName("shut").WithMode(r.Mode)
	for range r.Takers {
		d, err := r.next().Take(bg, r.key(), unlimited, math.MaxInt64)
		if err != nil || !d.OK || d.Remaining != math.MaxInt64 || d.RetryAfter != 0 {
			r.Errorf("unlimited: got %+v, %v", d, err)
		}
		for _, n := range []int64{0, 1} {
			d, err := r.next().Take(bg, r.key(), blocked, n)
			if err != nil || d.OK || d.RetryAfter != stint.Never || d.Remaining != 0 {
				r.Errorf("blocked: got %+v, %v", d, err)
			}
		}
	}
}

// invalidRequests checks that an invalid request returns an error and consumes nothing.
func invalidRequests(r *Rig) {
	if r.Bare {
		return
	}
	l := r.limit(stint.TokenBucket)
	wantError := func(what string, l stint.Limit, n int64) {
		r.Helper()
		if d, err := r.next().Take(bg, r.key(), l, n); err == nil || d.OK {
			r.Errorf("%s: got %+v, %v", what, d, err)
		}
	}
	negative := l.WithName("negative")
	negative.Events = -1
	wantError("absent", stint.Limit{}, 1)
	wantError("negative limit", negative, 1)
	wantError("negative events", l, -1)
	taker := r.next()
	_, _, rerr := taker.Reserve(bg, r.key(), l, -1)
	_, _, herr := taker.Hold(bg, r.key(), l, -1, time.Minute)
	_, _, terr := taker.Hold(bg, r.key(), l, 1, 0)
	_, gerr := taker.Return(bg, r.key(), l, -1)
	for i, err := range []error{rerr, herr, terr, gerr, taker.Ban(bg, r.key(), l, -1), taker.Settle(bg, stint.HoldID{}, -1)} {
		if err == nil {
			r.Errorf("operation %d accepted an invalid count or duration", i)
		}
	}
	r.Sync()
	r.checkRemaining(100, r.key(), l)
}
