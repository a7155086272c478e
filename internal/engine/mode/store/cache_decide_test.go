package store

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stint-go/stint/internal/engine/mode/fallback"
	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/table"
	"github.com/stint-go/stint/internal/testkit"
)

func TestTryTakeDeclines(t *testing.T) {
	for name, setup := range map[string]func(f *fixture){
		"unknown key":    func(f *fixture) { f.hash++ },
		"expired lease":  func(f *fixture) { f.now += leaseLife },
		"new policy":     func(f *fixture) { f.l.SetPolicy(*f.l.policy.Load()) },
		"local fallback": func(f *fixture) { f.l.fallback.SetPolicy(fallback.Local, f.l.handle) },
		"take spans two leases": func(f *fixture) {
			f.l.renew("ann", f.hash)
			f.take(t, 19)
		},
	} {
		f := newLeasedFixture(t, false)
		setup(f)
		_, ok := f.l.TryTake(f.hash, f.now, 2)
		expect(t, name, ok, false)
	}
}

func TestLeasesNeedNearAndNoGossip(t *testing.T) {
	expect(t, "with gossip", newFixture(t, bucketDef, Config{}).l.Leases(), false)
	f := newFixture(t, bucketDef, Config{Leases: true})
	expect(t, "with Near", f.l.Leases(), true)
	f.l.SetPolicy(Policy{Strict: true, Burst: 1000})
	expect(t, "without Near", f.l.Leases(), false)
}

func TestLeasedTakesCountAsDemand(t *testing.T) {
	f := newLeasedFixture(t, false) // has taken 45
	f.l.TryTake(f.hash, f.now, 6)
	f.take(t, 7)
	expect(t, "demand", f.entry().demand.record(f.now+1000, 0, leaseLife), 57) // 58, slightly decayed
}

func TestTakeSpansTwoLeases(t *testing.T) {
	f := newLeasedFixture(t, false)
	f.l.renew("ann", f.hash)
	f.now += ms
	res := f.take(t, 25)
	expect(t, "receipt's mark", res.Receipt.Mark, f.l.handle.MarkFor(f.hash, f.now))
	f.c.sweepCaches(t.Context(), true)
	expect(t, "refunds", f.refunds, "[35]")
}

func TestWhatALeaseDoesNotDecide(t *testing.T) {
	for _, tc := range []struct {
		name     string
		kind     op.Kind
		n, after int64
	}{{"hold", op.Hold, 1, 0}, {"late take", op.Take, 1, leaseLife}, {"late peek", op.Peek, 0, leaseLife}} {
		f := newLeasedFixture(t, false)
		f.now += tc.after
		expect(t, tc.name, f.do(t, f.request(tc.kind, tc.n)).Source, op.SourceStrict)
	}
}

func TestRememberedDenial(t *testing.T) {
	for _, tc := range []struct {
		name   string
		def    table.Def
		kind   op.Kind
		banned bool
		calls  int
	}{
		{"take", bucketDef, op.Take, false, 1},
		{"a bucket may lend", bucketDef, op.Reserve, false, 2},
		{"not to a banned key", bucketDef, op.Reserve, true, 1},
		{"a window does not lend", fixedDef, op.Reserve, false, 1},
	} {
		f := newFixture(t, tc.def, Config{Leases: true})
		f.deny()
		f.take(t, 2)
		f.entry().denials.last.banned = tc.banned
		res := f.do(t, f.request(tc.kind, 2))
		expect(t, tc.name, []any{len(f.sent), res.OK, res.RetryAfter, res.Banned}, []any{tc.calls, false, second, tc.banned})
		f.c.executor.Table.EachLimit(func(_ *table.Limit, allowed, denied int64) {
			expect(t, tc.name+": allowed, denied", []int64{allowed, denied}, "[0 4]")
		})
	}
}

func TestTakeWaitsForTheSharedCall(t *testing.T) {
	for name, want := range map[string]string{ // decided, error, outcome unknown
		"succeeds":        "[true <nil> false]",
		"fails":           "[false response lost false]",
		"hangs":           "[false context deadline exceeded false]",
		"caller gives up": "[false context canceled false]",
	} {
		testkit.Bubble(t, func(t *testing.T) {
			f := newLeasedFixture(t, false)
			p := f.l.policyFor(f.hash, f.now)
			first := f.l.backendRequest(&p, f.request(op.Take, 30), 0)
			f.l.prepare(f.now, &p, &first, forCaller)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			got := make(chan string)
			go func() {
				decided, err := f.l.decideCached(ctx, t0, &p, f.request(op.Take, 25), new(op.Result))
				got <- fmt.Sprint([]any{decided, err, outcomeUnknown(err)})
			}()
			synctest.Wait()
			switch name {
			case "fails":
				f.err = errLost
				fallthrough
			case "succeeds":
				_ = f.c.sendCached(t.Context(), []BackendRequest{first}, make([]op.Result, 1))
			case "caller gives up":
				cancel()
			}
			expect(t, name, <-got, want)
		})
	}
}

func TestPutBack(t *testing.T) {
	for _, tc := range []struct {
		name      string
		meanwhile func(f *fixture)
		refunds   string
	}{
		{"lease in use", func(*fixture) {}, "[20]"},
		{"lease retired", func(f *fixture) { f.l.returnLeases(t.Context(), f.hash, keepEntry) }, "[17 3]"},
		{"key evicted", func(f *fixture) { f.l.returnLeases(t.Context(), f.hash, evictEntry) }, "[17]"},
	} {
		f := newLeasedFixture(t, false)
		p, req, res := f.l.policyFor(f.hash, f.now), f.request(op.Take, 3), new(op.Result)
		f.l.lookup(f.now, &p, req, req.N, res)
		tc.meanwhile(f)
		f.l.putBack(req, res)
		f.c.sweepCaches(t.Context(), true)
		expect(t, tc.name+": remaining", res.Remaining, 920)
		expect(t, tc.name+": refunds", f.refunds, tc.refunds)
	}
}

func TestFailedRenewalIsNotRepeated(t *testing.T) {
	f := newLeasedFixture(t, false)
	f.err = errDown
	for _, n := range []int64{16, 1} {
		f.take(t, n)
		f.c.tasks.running.Wait()
	}
	expect(t, "renewals", len(f.sent), 1)
}
