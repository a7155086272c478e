package store

import (
	"context"
	"testing"
)

func TestLossCheckDue(t *testing.T) {
	const next = t0 + 5*second
	expect(t, "before next", lossCheckDue(next-1, next, false), false)
	expect(t, "at next", lossCheckDue(next, next, false), true)
	expect(t, "suspected, too soon", lossCheckDue(t0+250*ms-1, next, true), false)
	expect(t, "suspected", lossCheckDue(t0+250*ms, next, true), true)
}

func TestPollLoss(t *testing.T) {
	f := newFixture(t, bucketDef, Config{Leases: true, DetectsLoss: true})
	poll := func(after int64, checks, reported int) {
		t.Helper()
		f.now += after
		f.c.pollLoss(t.Context(), f.now)
		data, _ := f.c.Losses()
		expect(t, "checks, reported", []any{f.lossChecks, data}, []int{checks, reported})
	}
	f.losses = 3 // from before the node's time
	poll(0, 1, 0)
	poll(second, 1, 0)
	f.c.loss.suspectedAt.Store(f.now)
	f.err = errDown
	poll(0, 2, 0)
	expect(t, "suspected after a failed check", f.c.mayHaveLostData(), true)
	expect(t, "next check", f.c.loss.nextCheck, f.now+250*ms)
	f.err, f.losses = nil, 4
	poll(250*ms, 3, 1)
	expect(t, "suspected after a check", f.c.mayHaveLostData(), false)
	expect(t, "times of the loss", []int64{f.c.loss.suspectedAt.Load(), f.c.loss.leasesForfeitedAt.Load()}, []int64{f.now, f.now})
	f.c.polling.idle.Store(new(idlePeriod))
	poll(5*second, 3, 1)
	f.c.polling.idle.Store(nil)
	_ = f.c.Call(t.Context(), func(context.Context) error { return errDown })
	poll(5*second, 3, 1)

	f = newFixture(t, bucketDef, Config{DetectsLoss: true}) // with gossip
	poll(0, 0, 0)
}

func TestLossIsLogged(t *testing.T) {
	f := newFixture(t, bucketDef, Config{Leases: true, DetectsLoss: true})
	for f.losses = range 2 {
		_ = f.c.checkLoss(t.Context())
	}
	expect(t, "logs", f.logged("may have lost data"), 1)
}

func TestPollLossSparesTheBackend(t *testing.T) {
	f := newFixture(t, bucketDef, Config{Leases: true, DetectsLoss: true})
	f.err = &Error{Cause: causeForbidden, Err: errDown}
	f.c.pollLoss(t.Context(), f.now)
	f.c.pollLoss(t.Context(), f.now+second)
	expect(t, "checks, if they are forbidden", f.lossChecks, 1)
	f.fail(t, 5)
	f.c.pollLoss(t.Context(), f.now+lossCheckInterval)
	expect(t, "checks, if the breaker is open", f.lossChecks, 1)
}

func TestLeaseIsRefundedAfterAnotherKeysFailure(t *testing.T) {
	f := newLeasedFixture(t, false)
	_ = f.c.Call(t.Context(), func(context.Context) error { return errKey })
	f.c.sweepCaches(t.Context(), true)
	expect(t, "refunds", f.refunds, "[20]")
}
