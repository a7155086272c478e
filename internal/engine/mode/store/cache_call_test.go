package store

import (
	"context"
	"fmt"
	"testing"

	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/internal/callopt"
	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/table"
)

func TestDeniesNextTake(t *testing.T) {
	for _, tc := range []struct {
		kind    op.Kind
		total   int64
		refunds uint64
		want    bool
	}{{op.Take, 0, 0, true}, {op.Hold, 2, 0, true}, {op.Take, 3, 0, false}, {op.Take, 0, 1, false}, {op.Peek, 0, 0, false}, {op.Wait, 0, 0, false}} {
		r := BackendRequest{Request: op.Request{Kind: tc.kind, N: 2}, total: tc.total}
		expect(t, fmt.Sprint(tc), deniesNextTake(&r, tc.refunds), tc.want)
	}
}

func TestLeasable(t *testing.T) {
	for kind, want := range map[op.Kind]bool{op.Take: true, op.Wait: true, op.Peek: false, op.Hold: false, op.Reserve: false} {
		expect(t, fmt.Sprint("kind ", kind), leasable(&Policy{def: &bucketDef}, kind), want)
	}
	expect(t, "with bans", leasable(&Policy{def: &bucketDef, Bans: true}, op.Take), false)
	expect(t, "a queue", leasable(&Policy{def: &table.Def{Queue: true}}, op.Take), false)
}

// newLeasedFixture returns a fixture whose key has a lease of 20 events.
func newLeasedFixture(t *testing.T, detectsLoss bool) *fixture {
	f := newFixture(t, bucketDef, Config{Leases: true, DetectsLoss: detectsLoss})
	f.take(t, 25) // creates the demand
	f.take(t, 20)
	expect(t, "requests", f.sentSizes(), "[25 40]")
	f.sent = nil
	return f
}

func TestLeaseIsSpentAndRenewed(t *testing.T) {
	f := newLeasedFixture(t, false)
	expect(t, "stamp", f.entry().leases.held[0].stamp, 77)
	r, _ := f.l.TryTake(f.hash, f.now, 15)
	expect(t, "TryTake", r, table.Result{OK: true, Remaining: 905, ResetAfter: 9500 * ms})
	_, ok := f.l.TryTake(f.hash, f.now, 1)
	expect(t, "TryTake below renewBelow", ok, false)
	f.take(t, 1)
	f.c.tasks.running.Wait()
	expect(t, "renewal", f.sentSizes(), "[40]")
	f.l.renew("ann", f.hash)
	expect(t, "requests with two leases", f.sentSizes(), "[40]")
	expect(t, "remaining", f.take(t, 6).Remaining, 938)
	_, ok = f.l.TryTake(f.hash, f.now+leaseLife, 1)
	expect(t, "TryTake after the lease's life", ok, false)
	used, _ := f.l.usage(f.hash, f.now)
	expect(t, "usage in the table", used, 67)
}

func TestLeaseNeverCausesADenial(t *testing.T) {
	f := newLeasedFixture(t, false)
	f.queue(3, unansweredTake{})
	f.decide = func(r *BackendRequest) table.Result { return table.Result{OK: r.N <= 30, RetryAfter: second} }
	expect(t, "allowed", f.take(t, 30).OK, true)
	expect(t, "requests", f.sentSizes(), "[70 30]")
	expect(t, "pending events sent", []int64{f.sent[0].Pending, f.sent[1].Pending}, "[3 0]")
	expect(t, "refunds", f.refunds, "[20]")
	expect(t, "leased", f.entry().leases.left(), 0)
}

func TestOneSharedCallAtATime(t *testing.T) {
	f := newLeasedFixture(t, false)
	p := f.l.policyFor(f.hash, f.now)
	first, other := BackendRequest{Request: *f.request(op.Take, 30)}, BackendRequest{Request: *f.request(op.Take, 30)}
	expect(t, "first is shared", f.l.prepare(f.now, &p, &first, forCaller), true)
	expect(t, "other is shared", f.l.prepare(f.now, &p, &other, forCaller), false)
	expect(t, "other's events", other.N, 30)
	f.l.finish(t.Context(), f.now, &first, new(op.Result), false, errDown)
	expect(t, "shared error", first.cached.shared.err, errDown)
	expect(t, "call has ended", f.entry().call == nil, true)
	f.l.returnLeases(t.Context(), f.hash, evictEntry)
	expect(t, "refunds after a failure", f.refunds, "[]")
	expect(t, "cache bytes", f.c.cacheBytes.Load(), 0)
}

func TestFailureForfeitsTheRenewalsRefundToo(t *testing.T) {
	f := newLeasedFixture(t, false)
	f.l.renew("ann", f.hash)
	expect(t, "has two leases", f.entry().leases.full(), true)
	failed := BackendRequest{Request: *f.request(op.Take, 1), cached: cachedCall{k: f.entry()}}
	f.l.finish(t.Context(), f.now, &failed, new(op.Result), false, errDown)
	f.l.returnLeases(t.Context(), f.hash, keepEntry)
	expect(t, "refunds", f.refunds, "[]")
}

func TestKeyThatDoesNotFitTakesNoCacheBytes(t *testing.T) {
	f := newFixture(t, bucketDef, Config{Leases: true})
	f.c.cacheBytes.Store(maxCacheBytes)
	f.take(t, 1)
	expect(t, "cached", f.entry() != nil, false)
	expect(t, "cache bytes", f.c.cacheBytes.Load(), maxCacheBytes)
}

func TestWhenATakeLeasesNothing(t *testing.T) {
	for name, setup := range map[string]func(f *fixture){
		"without Near": func(f *fixture) { f.l.SetPolicy(Policy{Strict: true, Burst: 1000}) },
		"with bans":    func(f *fixture) { f.l.SetPolicy(Policy{Strict: true, Burst: 1000, Near: 0.9, Bans: true}) },
		"closed":       func(f *fixture) { f.c.tasks.closeAndWait() },
		"with gossip": func(f *fixture) {
			f.c.cfg.Leases = false
			f.l.SetPolicy(Policy{Strict: true, Burst: 1000, Near: 0.001})
		},
	} {
		f := newFixture(t, bucketDef, Config{Leases: true})
		setup(f)
		f.take(t, 25)
		f.take(t, 20)
		expect(t, name, f.sentSizes(), "[25 20]")
	}
}

func TestTakeOfNoEventsLeasesNothing(t *testing.T) {
	f := newFixture(t, bucketDef, Config{Leases: true})
	f.take(t, 20)
	f.take(t, 0)
	f.take(t, 0)
	expect(t, "requests", f.sentSizes(), "[20 0 0]")
}

func TestRenewalOfABannedKeyIsSkipped(t *testing.T) {
	f := newLeasedFixture(t, false)
	expect(t, "ban", f.l.handle.ApplyBan(f.hash, f.now, f.now+second), nil)
	f.l.renew("ann", f.hash)
	expect(t, "requests", f.sentSizes(), "[]")
}

func TestDeniedTakeIsSentAgain(t *testing.T) {
	for _, tc := range []struct {
		name            string
		kind            op.Kind
		hasLease        bool
		sizes, refunded string
	}{
		{"without its new lease", op.Take, false, "[70 30]", "[20]"},
		{"after the old lease is returned", op.Hold, true, "[30 30]", "[20]"},
		{"not if no lease is in the way", op.Hold, false, "[30]", "[20]"},
	} {
		f := newLeasedFixture(t, false)
		if !tc.hasLease {
			f.l.returnLeases(t.Context(), f.hash, keepEntry)
		}
		f.c.loss.suspectedAt.Store(f.now)
		f.queue(3, unansweredTake{})
		f.deny()
		expect(t, tc.name+": allowed", f.do(t, f.request(tc.kind, 30)).OK, false)
		expect(t, tc.name+": requests", f.sentSizes(), tc.sizes)
		expect(t, tc.name+": refunds", f.refunds, tc.refunded)
		for i, r := range f.sent {
			expect(t, tc.name+": restores usage", []bool{r.Seen > 0, r.Known().Used > 0}, []bool{i == 0, i == 0})
		}
	}
}

func TestFailedCallBringsNoLease(t *testing.T) {
	f := newLeasedFixture(t, true)
	f.err = errDown
	f.deny()
	f.take(t, 30)
	expect(t, "requests", f.sentSizes(), "[70]")
	expect(t, "remaining from the old lease", f.take(t, 1).Remaining, 919)
	f.err = nil
	_ = f.c.checkLoss(t.Context())
	f.c.sweepCaches(t.Context(), true)
	expect(t, "refunds", f.refunds, "[19]")
}

func TestResponseShowsLeasedEventsAsAvailable(t *testing.T) {
	f := newFixture(t, bucketDef, Config{Leases: true})
	f.take(t, 25)
	expect(t, "with a lease", f.take(t, 20).Result, table.Result{OK: true, Remaining: 920, ResetAfter: 8 * second})
	f.decide = func(*BackendRequest) table.Result {
		f.now += leaseLife
		return table.Result{OK: true, Remaining: 900}
	}
	expect(t, "if the lease expires during the call", f.do(t, f.request(op.Hold, 1)).Remaining, 900)
}

func TestCallAfterADenialIsShared(t *testing.T) {
	f := newFixture(t, bucketDef, Config{Leases: true})
	p := f.l.policyFor(f.hash, f.now)
	shared := func() bool {
		return f.l.prepare(f.now, &p, &BackendRequest{Request: *f.request(op.Hold, 1)}, forCaller)
	}
	expect(t, "before", shared(), false)
	f.deny()
	f.take(t, 2)
	f.decide = nil
	f.do(t, f.request(op.Peek, 1)) // consumes nothing, so the denial stays
	expect(t, "after", shared(), true)
	expect(t, "while that call is in flight", shared(), false)
}

func TestIsBackendFault(t *testing.T) {
	expect(t, "failure", isBackendFault(t.Context(), errDown), true)
	expect(t, "success", isBackendFault(t.Context(), nil), false)
	expect(t, "canceled", isBackendFault(t.Context(), context.Canceled), false)
	expect(t, "out of time", isBackendFault(callopt.WithBudget(t.Context(), 0), errDown), false)
}

func TestProvisionalResult(t *testing.T) {
	const long = 9 * second
	for _, tc := range []struct {
		name               string
		gossip, banned, ok bool
		final              bool // by the backend
		kind               op.Kind
		used, retryAfter   int64
		want               bool
	}{
		{name: "other nodes' leases", kind: op.Take, retryAfter: long, want: true},
		{name: "final", final: true, kind: op.Take, retryAfter: long},
		{name: "with gossip", gossip: true, kind: op.Take, retryAfter: long},
		{name: "banned", banned: true, kind: op.Take, retryAfter: long},
		{name: "own usage", kind: op.Take, used: 1000, retryAfter: long},
		{name: "allowed", ok: true, kind: op.Take, used: 1000, want: true},
		{name: "usage request", kind: op.Usage, used: 1000, retryAfter: long, want: true},
		{name: "never fits", kind: op.Take, retryAfter: bucket.Never, want: true},
	} {
		f := newFixture(t, bucketDef, Config{Leases: !tc.gossip})
		f.c.executor.Table.Spend(f.l.handle, f.hash, f.now, tc.used, false)
		res := op.Result{Result: table.Result{OK: tc.ok, RetryAfter: tc.retryAfter}, Banned: tc.banned, Provisional: !tc.final}
		f.l.qualify(&BackendRequest{Request: *f.request(tc.kind, 1)}, &res)
		wantRetryAfter := tc.retryAfter
		if tc.want && tc.retryAfter == long {
			wantRetryAfter = leaseLife
		}
		expect(t, tc.name, []any{res.Provisional, res.RetryAfter}, []any{tc.want, wantRetryAfter})
	}
}

func TestSkippedCallDoesNotFailItsWaiters(t *testing.T) {
	f := newLeasedFixture(t, true)
	r := BackendRequest{Request: op.Request{Hash: f.hash}}
	r.cached.k, r.cached.shared = f.entry(), &sharedCall{done: make(chan struct{})}
	f.l.finish(t.Context(), f.now, &r, new(op.Result), false, ErrCircuitOpen)
	expect(t, "the waiters' error", r.cached.shared.err, nil)
}
