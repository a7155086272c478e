package fallback

import (
	"testing"

	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/table"
)

func TestWhatTheOwnCountIncludes(t *testing.T) {
	exempt := func(f *fixture, l *Limit) { f.override(l.cluster, table.Def{Kind: table.Unlimited}) }
	slots := func(f *fixture, _ *Limit) { f.define("api", tenSlots) }
	for _, tc := range []struct {
		name    string
		setUp   func(*fixture, *Limit)
		kind    op.Kind
		allowed bool
		want    int64
	}{
		{name: "an allowed take", kind: op.Take, allowed: true, want: 3},
		{name: "a denied take", kind: op.Take},
		{name: "a peek", kind: op.Peek, allowed: true},
		{name: "a charge beyond the limit", kind: op.Charge, want: 3},
		{name: "an exempt key's take", setUp: exempt, kind: op.Take, allowed: true},
		{name: "an exempt key's charge", setUp: exempt, kind: op.Charge, allowed: true},
		{name: "a hold", kind: op.Hold, allowed: true, want: 3},
		{name: "a hold of slots", setUp: slots, kind: op.Hold, allowed: true},
	} {
		f := newFixture(t)
		l := f.limit("api", Local)
		if tc.setUp != nil {
			tc.setUp(f, l)
		}
		f.observe(l, request(l, tc.kind, 3), tc.allowed)
		if got := f.used(l.own.Load()); got != tc.want {
			t.Errorf("%s of 3 events counts %d, want %d", tc.name, got, tc.want)
		}
	}
}

func TestChargeOfNothingStoresNoKey(t *testing.T) {
	f := newFixture(t)
	l := f.limit("api", Local)
	f.observe(l, request(l, op.Charge, 0), true)
	if got := f.exec.Table.Stats().Keys; got != 0 {
		t.Errorf("the table has %d keys, want none", got)
	}
}

// The copy of an override is only removed when its key is used, so it can outlast every trace of the original.
func TestOwnCountDropsTheCopyOfARemovedOverride(t *testing.T) {
	f := newFixture(t)
	l := f.limit("api", Local)
	f.override(l.own.Load(), table.Def{Kind: table.Bucket, Bucket: bucket.New(100, hour, 100)})
	if res := f.decide(l, request(l, op.Take, 1)); res.Remaining != 9 {
		t.Errorf("got %+v, want 9 remaining of the limit's own 10", res.Result)
	}
}

// Looking for expired holds scans all of them, which a flood of takes must not do each time.
func TestHoldsExpireOncePerSecond(t *testing.T) {
	f := newFixture(t)
	l := f.limit("api", Local)
	hold := request(l, op.Hold, 4)
	hold.TTL = second / 10
	f.observe(l, hold, true)

	f.now += second - 1
	if got := f.decide(l, request(l, op.Peek, 1)).Remaining; got != 6 {
		t.Errorf("within a second of the last scan, %d events remain, want 6", got)
	}
	f.now++
	if got := f.decide(l, request(l, op.Peek, 1)).Remaining; got < 9 { // the bucket has begun to refill one by itself
		t.Errorf("after a second, %d events remain, want the hold refunded", got)
	}
}
