package store

import (
	"fmt"
	"testing"

	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/table"
	"github.com/stint-go/stint/internal/testkit"
)

func TestChangeEndsTheLease(t *testing.T) {
	for name, change := range map[string]func(f *fixture){
		"policy":   func(f *fixture) { f.l.SetPolicy(*f.l.policy.Load()) },
		"override": func(f *fixture) { f.c.executor.Table.SetOverride(f.l.handle, f.hash, f.now, fixedDef, f.now+60*second) },
	} {
		f := newLeasedFixture(t, false)
		change(f)
		f.take(t, 1)
		f.c.sweepCaches(t.Context(), false)
		expect(t, name+": requests", f.sentSizes(), "[1]")
		expect(t, name+": refunds", f.refunds, "[20]")
		expect(t, name+": cache bytes", f.c.cacheBytes.Load(), cachedKeyBytes+len("ann"))
	}
}

func TestSweepEvictsKeysInUse(t *testing.T) {
	for _, all := range []bool{true, false} {
		f := newLeasedFixture(t, false)
		if !all {
			f.l.SetPolicy(*f.l.policy.Load())
		}
		f.c.sweepCaches(t.Context(), all)
		expect(t, "refunds", f.refunds, "[20]")
		expect(t, "refund", f.lastRefund, "mark 55, stamp 77")
		expect(t, "cache bytes", f.c.cacheBytes.Load(), 0)
		expect(t, "map is released", f.l.cache.shard(f.hash).keys == nil, true)
	}
}

func TestSweepRefundsMoreLeasesThanItHasWorkers(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		f := newFixture(t, bucketDef, Config{Leases: true})
		for i := range flushConcurrency + 1 {
			for _, n := range []int64{25, 20} { // the second brings a lease
				req := f.request(op.Take, n)
				req.Key = fmt.Sprint("key ", i)
				req.Hash = f.l.handle.Hash(req.Key)
				f.do(t, req)
			}
		}
		f.c.sweepCaches(t.Context(), true)
		expect(t, "refunds", len(f.refunds), flushConcurrency+1)
	})
}

func TestLeaseOfAnEvictedKeyIsRefunded(t *testing.T) {
	f := newLeasedFixture(t, false)
	f.decide = func(*BackendRequest) table.Result {
		f.l.returnLeases(t.Context(), f.hash, evictEntry)
		return table.Result{OK: true, ResetAfter: 10 * second}
	}
	f.l.renew("ann", f.hash)
	f.c.sweepCaches(t.Context(), false)
	expect(t, "refunds", f.refunds, "[20 40]")
}
