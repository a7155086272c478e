package store

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/callopt"
	"github.com/stint-go/stint/internal/engine/replica"
	"github.com/stint-go/stint/internal/engine/storeapi"
	"github.com/stint-go/stint/internal/testkit"
)

func TestBlame(t *testing.T) {
	const full, fair = 100 * time.Millisecond, callopt.FairBudget
	for call, want := range map[failedCall]failureKind{
		{budget: full}: backendFailed,
		{budget: full, took: full/2 - 1, callerGone: true}:             callerGaveUp,
		{budget: full, took: full / 2, callerGone: true, cutOff: true}: missedCutoff,
		{budget: fair, callerGone: true, cutOff: true}:                 callerGaveUp,
		{budget: fair - 1}:                           backendFailed,
		{budget: fair - 1, took: fair, cutOff: true}: hopelessCutoff,
		{budget: fair, took: fair, cutOff: true}:     missedCutoff,
	} {
		expect(t, fmt.Sprintf("blame(%+v)", call), blame(call), want)
	}
}

func TestCallFeedsTheBreaker(t *testing.T) {
	for _, tc := range []struct {
		name       string
		budget     time.Duration
		err        error // nil hangs
		cancels    bool
		failures   int64
		open, slow bool
	}{
		{name: "failure", budget: time.Second, err: errDown, failures: 5, open: true},
		{name: "timeout", budget: time.Second, failures: 5, open: true},
		{name: "no hold", budget: time.Second, err: replica.ErrNoHold},
		{name: "partial", budget: time.Second, err: &Error{Partial: true, Err: errDown}, failures: 5},
		{name: "one key", budget: time.Second, err: &Error{Cause: CauseKey, Err: errDown}},
		{name: "canceled", budget: time.Second, cancels: true},
		{name: "no time"},
		{name: "hopeless", budget: time.Millisecond, failures: 5},
		{name: "cutoff", budget: 15 * time.Millisecond, failures: 5, slow: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				f := newFixture(t, bucketDef, Config{})
				for range 5 {
					ctx, cancel := context.WithCancel(callopt.WithBudget(t.Context(), tc.budget))
					err := f.c.Call(ctx, func(ctx context.Context) error {
						if tc.cancels {
							cancel()
						}
						if tc.err != nil {
							return tc.err
						}
						<-ctx.Done()
						return ctx.Err()
					})
					cancel()
					expect(t, "the caller's own error", err == context.Canceled, tc.cancels)
				}
				expect(t, "failures", f.c.Stats().Failures[0], tc.failures)
				expect(t, "reported as open", f.c.Stats().CircuitOpen, tc.open || tc.slow)
				expect(t, "open", !f.c.available(), tc.open)
				expect(t, "leases forfeited", f.c.loss.leasesForfeitedAt.Load() == t0, tc.open || tc.slow)
			})
		})
	}
}

func TestOnlyATimelySuccessCancelsMisses(t *testing.T) {
	for took, degraded := range map[int64]bool{15 * ms: false, 15*ms + 1: true} {
		f := newFixture(t, bucketDef, Config{})
		f.c.recordFailure(0, f.now, f.now, 15*time.Millisecond, classify(errDown))
		_ = f.c.Call(t.Context(), func(context.Context) error { f.now += took; return nil })
		expect(t, "degraded", f.c.circuit.hasMisses.Load(), degraded)
		expect(t, "last success", f.c.polling.lastSuccess.Load(), f.now)
	}
}

func TestOutageAndRecovery(t *testing.T) {
	f := newFixture(t, bucketDef, Config{DetectsLoss: true})
	succeed := func() error { return f.c.Call(t.Context(), func(context.Context) error { return nil }) }
	logs := func() []int { return []int{f.logged("call failed"), f.logged("breaker open"), f.logged("recovered")} }
	expect(t, "retryAfter while closed", f.c.retryAfter(), 100*ms)
	f.fail(t, 5)
	expect(t, "logs", logs(), "[1 1 0]")
	expect(t, "flusher is woken", len(f.c.wakeup), 1)
	expect(t, "loss suspected", f.c.mayHaveLostData(), true)
	expect(t, "leases forfeited", f.c.loss.leasesForfeitedAt.Load() != never, false)
	expect(t, "call while open", succeed(), ErrCircuitOpen)
	expect(t, "retryAfter while open", f.c.retryAfter(), 250*ms)

	f.now += int64(2 * logInterval) // the probe is overdue, so a call takes its place
	f.fail(t, 1)
	expect(t, "call after a failed trial", succeed(), ErrCircuitOpen)
	expect(t, "logs in the same outage", logs(), "[1 1 0]")
	f.now += second
	expect(t, "trial", succeed(), nil)
	expect(t, "logs after the recovery", logs(), "[1 1 1]")
	f.fail(t, 5)
	expect(t, "logs of the next outage", logs(), "[2 2 1]")
}

func TestCallThatIsNotMade(t *testing.T) {
	f := newFixture(t, bucketDef, Config{})
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	for ctx, want := range map[context.Context]error{canceled: context.Canceled, callopt.WithBudget(t.Context(), 0): errNoTime} {
		err := f.c.Call(ctx, func(context.Context) error {
			t.Error("the backend was called")
			return nil
		})
		expect(t, "error", err, want)
	}
}

func TestLateCancellationCountsAsAFailure(t *testing.T) {
	f := newFixture(t, bucketDef, Config{})
	ctx, cancel := context.WithCancel(t.Context())
	err := f.c.Call(ctx, func(context.Context) error {
		f.now += 60 * ms
		cancel()
		return errDown
	})
	expect(t, "error", err, context.Canceled)
	expect(t, "failures", f.c.Stats().Failures[0], 1)
}

func TestLateCallsAreCanceledAtTheEnd(t *testing.T) {
	f := newFixture(t, bucketDef, Config{DetectsLoss: true})
	newLateCall := func() (call *storeapi.LateCall) {
		call = storeapi.NewLateCall(context.DeadlineExceeded, func() { call.Finish(true) })
		return call
	}
	call, check := newLateCall(), newLateCall()
	err := f.c.Call(t.Context(), func(context.Context) error { return call })
	expect(t, "outcome unknown", outcomeUnknown(err), true)
	f.err = check
	_ = f.c.checkLoss(t.Context())
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	f.c.endLateCalls(ctx)
	expect(t, "finished", []bool{call.Finished(), check.Finished()}, "[true true]")
}

// A refreshingBackend runs a function as its Refresh.
type refreshingBackend struct {
	Backend
	refresh func(context.Context)
}

func (b refreshingBackend) Refresh(ctx context.Context) { b.refresh(ctx) }

func TestRefreshGetsHalfOfTheCallersTime(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f, start := newFixture(t, bucketDef, Config{}), time.Now()
		f.c.cfg.Backend = refreshingBackend{f, func(ctx context.Context) { <-ctx.Done() }}
		err := f.c.Call(callopt.WithBudget(t.Context(), 80*time.Millisecond), func(context.Context) error { return nil })
		expect(t, "error, time", []any{err, time.Since(start)}, "[<nil> 40ms]")
	})
}

func TestCallEndsAnIdlePeriod(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f := newFixture(t, bucketDef, Config{DetectsLoss: true})
		f.c.polling.idle.Store(&idlePeriod{ended: make(chan struct{})})
		_ = f.c.Call(t.Context(), func(context.Context) error {
			expect(t, "checks for lost data before the call", f.lossChecks, 1)
			return nil
		})
		f.c.tasks.closeAndWait()
	})
}
