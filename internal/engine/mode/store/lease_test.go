package store

import (
	"fmt"
	"testing"

	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/table"
)

func TestLeaseSize(t *testing.T) {
	for _, tc := range []struct{ n, recent, last, headroom, want int64 }{
		{1, 0, 0, 900, 0},
		{1, 50, 0, 900, 1},
		{1, 50, 10, 900, 20},
		{1, 50, 40, 900, 50},
		{1, 50, 40, 81, 10},
		{1, 50, 40, 80, 9},
		{5, 5, 40, 900, 5},
		{5, 4, 40, 900, 0},
		{0, 50, 40, -8, 0},
	} {
		expect(t, fmt.Sprint(tc), leaseSize(tc.n, tc.recent, tc.last, tc.headroom), tc.want)
	}
	k := cachedKey{def: &bucketDef, remaining: 700}
	expect(t, "headroom", k.headroom(&Policy{Burst: 1000, Near: 0.5}), 200)
}

func TestDemandDecays(t *testing.T) {
	d := demand{events: 100, spent: 100, at: t0}
	expect(t, "after a quarter of the life", d.record(t0+second/4, 10, second), 100)
	expect(t, "after another", d.record(t0+second/2, 0, second), 40)
}

func TestResetDelay(t *testing.T) {
	for def, want := range map[*table.Def]int64{&bucketDef: 2 * second, &slidingDef: 4 * second, &fixedDef: 0, &logDef: 0} {
		k := cachedKey{def: def, remaining: 970}
		expect(t, "delay", k.resetDelay(20), want)
	}
}

func TestLeaseEndsWithItsWindow(t *testing.T) {
	for _, tc := range []struct {
		def              *table.Def
		resetAfter, want int64
	}{{&bucketDef, ms, second}, {&fixedDef, ms, ms}, {&fixedDef, 2 * second, second}, {&slidingDef, 54*second + ms, ms - 1000}} {
		res := op.Result{Result: table.Result{Remaining: 990, ResetAfter: tc.resetAfter}}
		expect(t, "life", grantedLease(lease{expiresAt: t0 + second}, tc.def, t0, &res).expiresAt-t0, tc.want)
	}
}

func TestLeasePair(t *testing.T) {
	k, s := new(cachedKey), new(cacheShard)
	for _, tc := range []struct{ size, renewBelow, left int64 }{{8, 2, 8}, {7, 0, 15}, {20, 5, 15}} {
		k.addLease(s, t0, lease{left: tc.size, expiresAt: t0 + tc.size})
		expect(t, "renewBelow, left", []int64{k.leases.renewBelow, k.leases.left()}, []int64{tc.renewBelow, tc.left})
	}
	expect(t, "spent from the first", k.spend(8) == &k.leases.held[0], true)
	k.expireLeases(s, t0+6)
	expect(t, "left", k.leases.left(), 7)
	k.expireLeases(s, t0+7)
	k.removed = true
	k.addLease(s, t0, lease{left: 3, expiresAt: t0 + 3})
	expect(t, "left", k.leases.left(), 0)
	expect(t, "unused leases", len(s.unused), 3)
}

func TestSweepRefundsLeases(t *testing.T) {
	for _, tc := range []struct {
		name    string
		after   int64
		setup   func(f *fixture)
		refunds string
		waiting int
	}{
		{"in use", leaseLife - 1, func(*fixture) {}, "[]", 0},
		{"expired", leaseLife, func(*fixture) {}, "[20]", 0},
		{"partly refilled", 9 * second, func(*fixture) {}, "[10]", 0},
		{"refilled", 10 * second, func(*fixture) {}, "[]", 0},
		{"forfeited", leaseLife, func(f *fixture) { f.c.loss.leasesForfeitedAt.Store(t0) }, "[]", 0},
		{"loss suspected", leaseLife, func(f *fixture) { f.c.loss.suspectedAt.Store(t0) }, "[]", 1},
		{"refund fails", leaseLife, func(f *fixture) { f.err = errDown }, "[20]", 1},
		{"response lost", leaseLife, func(f *fixture) { f.err = errLost }, "[20]", 0},
	} {
		f := newLeasedFixture(t, true)
		tc.setup(f)
		f.now += tc.after
		f.c.sweepCaches(t.Context(), false)
		expect(t, tc.name+": refunds", f.refunds, tc.refunds)
		expect(t, tc.name+": waiting", len(f.l.cache.shard(f.hash).unused), tc.waiting)
		expect(t, tc.name+": evicted", f.entry() == nil, tc.after > leaseLife)
	}
}

func TestRenewalReplacesASpentLease(t *testing.T) {
	k, s := new(cachedKey), new(cacheShard)
	k.addLease(s, t0, lease{left: 3, expiresAt: t0 + 1})
	k.addLease(s, t0, lease{left: 4, expiresAt: t0 + 1})
	k.spend(3)
	k.addLease(s, t0, lease{left: 5, expiresAt: t0 + 1})
	expect(t, "left", k.leases.left(), 9)
}

func TestLeaseIsNotRefundedAfterItsWindow(t *testing.T) {
	l := lease{left: 20, resetAt: t0, receipt: op.Receipt{StoreDef: &fixedDef}}
	expect(t, "before the end", l.refundable(t0-1), 20)
	expect(t, "at the end", l.refundable(t0), 0)
}

func TestFailedRefundIsNotRepeated(t *testing.T) {
	for _, tc := range []struct {
		name        string
		detectsLoss bool
		err         error
		refunds     string
	}{
		{"the other lease is forfeited too", false, &Error{Partial: true, Err: errDown}, "[20]"},
		{"unusable key", true, errKey, "[20 40]"},
	} {
		f := newLeasedFixture(t, tc.detectsLoss)
		f.l.renew("ann", f.hash)
		f.err = tc.err
		f.l.returnLeases(t.Context(), f.hash, keepEntry)
		f.err = nil
		_ = f.c.checkLoss(t.Context())
		f.c.sweepCaches(t.Context(), true)
		expect(t, tc.name, f.refunds, tc.refunds)
	}
}
