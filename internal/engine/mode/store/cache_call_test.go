package store

import (
	"fmt"
	"testing"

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
