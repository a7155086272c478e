package store

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/callopt"
	"github.com/stint-go/stint/internal/engine/replica"
	"github.com/stint-go/stint/internal/testkit"
)

func TestBlame(t *testing.T) {
	const full, fair = 100 * time.Millisecond, callopt.FairBudget
	for call, want := range map[failedCall]failureKind{
		{budget: full}: backendFailed,
		{budget: full, took: full/2 - 1, callerGone: true}: callerGaveUp,
		{budget: full, took: full / 2, callerGone: true}:   backendFailed,
		{budget: fair, callerGone: true, cutOff: true}:     callerGaveUp,
		{budget: fair - 1}:                           backendFailed,
		{budget: fair - 1, took: fair, cutOff: true}: hopelessCutoff,
		{budget: fair, took: fair, cutOff: true}:     missedCutoff,
	} {
		expect(t, fmt.Sprintf("blame(%+v)", call), blame(call), want)
	}
}

func TestCallFeedsTheBreaker(t *testing.T) {
	for _, tc := range []struct {
		name             string
		budget           time.Duration
		err              error // nil hangs
		cancels          bool
		failures, missed int64
		open             bool
	}{
		{name: "failure", budget: time.Second, err: errDown, failures: 5, open: true},
		{name: "timeout", budget: time.Second, failures: 5, open: true},
		{name: "no hold", budget: time.Second, err: replica.ErrNoHold},
		{name: "partial", budget: time.Second, err: &Error{Partial: true, Err: errDown}, failures: 5},
		{name: "one key", budget: time.Second, err: &Error{Cause: CauseKey, Err: errDown}},
		{name: "canceled", budget: time.Second, cancels: true},
		{name: "no time"},
		{name: "hopeless", budget: time.Millisecond, failures: 5},
		{name: "cutoff", budget: 15 * time.Millisecond, failures: 5, missed: 15 * ms, open: true},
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
				expect(t, "missed budget", f.c.circuit.missedBudget.Load(), tc.missed)
				expect(t, "open", !f.c.available(), tc.open)
				expect(t, "leases forfeited", f.c.loss.leasesForfeitedAt.Load() == t0, tc.open)
			})
		})
	}
}

func TestOnlyATimelySuccessCancelsFailures(t *testing.T) {
	for took, degraded := range map[int64]bool{15 * ms: false, 15*ms + 1: true} {
		f := newFixture(t, bucketDef, Config{})
		f.c.circuit.missedBudget.Store(1)
		_ = f.c.Call(t.Context(), func(context.Context) error { return errDown })
		expect(t, "missed budget after a plain failure", f.c.circuit.missedBudget.Swap(15*ms), 0)
		_ = f.c.Call(t.Context(), func(context.Context) error { f.now += took; return nil })
		expect(t, "degraded", f.c.state().Degraded(), degraded)
		expect(t, "last success", f.c.polling.lastSuccess.Load(), f.now)
	}
}
