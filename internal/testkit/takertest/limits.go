package takertest

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
	"time"

	"github.com/stint-go/stint"
)

// set puts a definition in force with every Taker.
func (r *Rig) set(l stint.Limit) {
	r.Helper()
	for _, taker := range r.Takers {
		r.must(taker.SetLimit(l))
	}
	r.Sync()
}

// cases 20, 21: less than is used, and more again; what is used stays used.
func redefined(r *Rig, l stint.Limit) {
	r.take(r.key(), l, 70)
	less, more := l, l
	less.Events, more.Events = 50, 200
	r.set(less)
	if d := r.take(r.key(), less, 1); d.OK || d.Remaining != 0 {
		r.Errorf("got %+v under %s, with 70 used", d, less)
	}
	if d := r.take(r.key(), less, 0); d.OK || d.Remaining != 0 {
		r.Errorf("got %+v for a look under %s, in debt with 70 used", d, less)
	}
	r.remain(0, r.key(), less)
	r.set(more)
	r.remain(130, r.key(), more)
	if d := r.take(r.key(), more, 130); !d.OK || d.Remaining != 0 {
		r.Errorf("got %+v of the rest under %s", d, more)
	}
	r.set(l)
	r.remain(0, r.key(), l)
	if got, err := r.next().Reset(bg, r.key(), l); err != nil || got < 100 {
		r.Errorf("got %d, %v for a reset", got, err)
	}
	r.Sync()
	r.remain(100, r.key(), l)
}

// At once from many sides, a limit admits what it holds: exactly, where nothing is ever on
// its way.
func atOnce(r *Rig, l stint.Limit) {
	const sides, each = 20, 10
	var admitted atomic.Int64
	var failed atomic.Pointer[error]
	done := make(chan struct{})
	for i := range sides {
		taker := r.Takers[i%len(r.Takers)]
		go func() {
			defer func() { done <- struct{}{} }()
			for range each {
				d, err := taker.Take(bg, r.key(), l, 1)
				if err != nil {
					failed.Store(&err)
				}
				admitted.Add(b2i(d.OK))
			}
		}()
	}
	for range sides {
		<-done
	}
	r.Sync()
	if err := failed.Load(); err != nil {
		r.Fatal(*err)
	}
	got, most := admitted.Load(), int64(100)
	if !r.exact() {
		most = 100 * int64(len(r.Takers)) // each of what it has not heard
	}
	if got < 100 || got > most {
		r.Errorf("%d admitted of %d, want 100 to %d", got, sides*each, most)
	}
	r.remain(0, r.key(), l)
}

// A waiter waits, where there is a node to wait at.
type waiter interface {
	Wait(ctx context.Context, key string, l stint.Limit, n int64) error
}

// case 18: a wait that cannot end in time fails at once, and others end.
func wait(r *Rig, l stint.Limit) {
	taker, ok := r.next().(waiter)
	if !ok {
		return
	}
	if err := taker.Wait(bg, r.key(), l, 101); !errors.Is(err, stint.ErrNever) {
		r.Errorf("got %v for more than there ever is", err)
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
	r.remain(0, r.key(), l)
	l.Name, l.Events, l.Per = "quick", 5, 200*time.Millisecond
	for range 3 {
		r.must(taker.Wait(bg, r.key(), l, 4))
	}
}

// alternating is case 1: one event in 30 s, of Takers that are asked in turn.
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
		r.about("RetryAfter", d.RetryAfter, l.Per, since)
	}
}

// noLimit is limits that count nothing.
func noLimit(r *Rig) {
	if r.Bare {
		return // a node decides on these by itself
	}
	open, shut := stint.Unlimited().WithName("open").WithMode(r.Mode), stint.Blocked().WithName("shut").WithMode(r.Mode)
	for range r.Takers {
		d, err := r.next().Take(bg, r.key(), open, math.MaxInt64)
		if err != nil || !d.OK || d.Remaining != math.MaxInt64 || d.RetryAfter != 0 {
			r.Errorf("unlimited: got %+v, %v", d, err)
		}
		for _, n := range []int64{0, 1} {
			d, err := r.next().Take(bg, r.key(), shut, n) // case 22
			if err != nil || d.OK || d.RetryAfter != stint.Never || d.Remaining != 0 {
				r.Errorf("blocked: got %+v, %v", d, err)
			}
		}
	}
}

// faults is case 22: what is no question gets an error, and nothing is charged.
func faults(r *Rig) {
	if r.Bare {
		return
	}
	l := r.limit(stint.TokenBucket)
	ask := func(what string, l stint.Limit, n int64) {
		r.Helper()
		if d, err := r.next().Take(bg, r.key(), l, n); err == nil || d.OK {
			r.Errorf("%s: got %+v, %v", what, d, err)
		}
	}
	negative := l.WithName("negative")
	negative.Events = -1
	ask("absent", stint.Limit{}, 1)
	ask("negative limit", negative, 1)
	ask("negative events", l, -1)
	taker := r.next()
	_, _, rerr := taker.Reserve(bg, r.key(), l, -1)
	_, _, herr := taker.Hold(bg, r.key(), l, -1, time.Minute)
	_, _, terr := taker.Hold(bg, r.key(), l, 1, 0)
	_, gerr := taker.Return(bg, r.key(), l, -1)
	for i, err := range []error{rerr, herr, terr, gerr, taker.Ban(bg, r.key(), l, -1), taker.Settle(bg, stint.HoldID{}, -1)} {
		if err == nil {
			r.Errorf("verb %d of a negative number, or for no time: no error", i)
		}
	}
	r.Sync()
	r.remain(100, r.key(), l)
}
