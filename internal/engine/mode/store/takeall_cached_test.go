package store

import (
	"testing"

	"github.com/stint-go/stint/internal/engine/mode/fallback"
	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/table"
)

// strictItem returns a take of n events that is the first of its key in a TakeAll.
func strictItem(l *Limit, key string, n int64) op.Item {
	return op.Item{Req: op.Request{Limit: l.handle, Key: key, Hash: l.handle.Hash(key), N: n}, Route: op.Store, Total: n}
}

// takeAllOf performs items of f's limit and of the others.
func (f *fixture) takeAllOf(t *testing.T, items []op.Item, others ...*Limit) bool {
	t.Helper()
	ok, err := f.c.TakeAll(t.Context(), items, func(i int) *Limit {
		for _, l := range others {
			if l.handle == items[i].Req.Limit {
				return l
			}
		}
		return f.l
	})
	if err != nil {
		t.Fatal(err)
	}
	return ok
}

func TestLeasedTakeCountsOnceInAnOutage(t *testing.T) {
	f := newLeasedFixture(t, false)
	before, _ := f.l.usage(f.hash, f.now)
	f.err = errDown
	items := []op.Item{strictItem(f.l, "ann", 3), strictItem(f.l, "bob", 1)}
	expect(t, "ok", f.takeAllOf(t, items), true)
	expect(t, "source of the leased take", items[0].Res.Source, op.SourceShared)
	expect(t, "source of the other", items[1].Res.Source, op.SourceFallback)
	after, _ := f.l.usage(f.hash, f.now)
	expect(t, "events counted", after-before, 3)
}

func TestLeaseCoversTwoTakesOfAKey(t *testing.T) {
	f := newLeasedFixture(t, false)
	items := []op.Item{strictItem(f.l, "ann", 1), strictItem(f.l, "ann", 2)}
	items[1].Total = 3
	expect(t, "ok", f.takeAllOf(t, items), true)
	expect(t, "requests", f.sentSizes(), "[]")
}

func TestRememberedDenialSparesTakeAllACall(t *testing.T) {
	f := newFixture(t, slidingDef, Config{Leases: true})
	handle, err := f.c.executor.Table.Define("other", slidingDef)
	if err != nil {
		t.Fatal(err)
	}
	other := f.c.Bind(handle, fallback.NewLimit(f.c.executor, new(fallback.Holds), handle))
	other.SetPolicy(*f.l.policy.Load())
	sameHash := strictItem(other, "bob", 1)
	sameHash.Req.Hash = f.hash
	sameKey := strictItem(f.l, "ann", 1)
	sameKey.Total = 2

	f.deny()
	f.take(t, 1)
	for _, tc := range []struct {
		name      string
		later     op.Item
		wantsCall bool
	}{
		{"another key", strictItem(f.l, "bob", 1), false},
		{"another limit's key with the same hash", sameHash, false},
		{"the same key, whose longer wait is unknown", sameKey, true},
	} {
		f.sent = nil
		expect(t, tc.name+": ok", f.takeAllOf(t, []op.Item{strictItem(f.l, "ann", 1), tc.later}, other), false)
		expect(t, tc.name+": backend called", len(f.sent) > 0, tc.wantsCall)
	}
}

func TestWhichDenialsOfTheTableAreFinal(t *testing.T) {
	for _, tc := range []struct {
		name  string
		setUp func(f *fixture, tab *table.Table)
		final bool
	}{
		{"exhausted", func(f *fixture, tab *table.Table) { tab.Take(f.l.handle, f.hash, f.now, 1000) }, false},
		{"banned", func(f *fixture, tab *table.Table) { _ = tab.Ban(f.l.handle, f.hash, f.now, f.now+second) }, true},
		{"blocked", func(f *fixture, tab *table.Table) {
			tab.SetOverride(f.l.handle, f.hash, f.now, table.Def{Kind: table.Blocked}, f.now+second)
		}, true},
	} {
		f := newFixture(t, bucketDef, Config{})
		tab := f.c.executor.Table
		tc.setUp(f, tab)
		peek := tab.Peek(f.l.handle, f.hash, f.now, 1)
		expect(t, tc.name+": allowed", peek.OK, false)
		expect(t, tc.name+": final", f.l.Denies(f.now, f.request(op.Take, 1), peek), tc.final)
	}
}
