package table

import (
	"testing"

	"github.com/stint-go/stint/bucket"
)

// Buckets of 100 events. Only fastRate refills a whole event within a minute.
var (
	slowRate = tokenBucket(1, hour, 100)
	planRate = tokenBucket(2, hour, 100)
	fastRate = tokenBucket(1, second, 100)
	blocking = Def{Kind: Blocked, Shared: true}
)

// oneKey is key 1 of a limit, in a table that dates changes of definition by now.
type oneKey struct {
	*testing.T
	tab *Table
	l   *Limit
	now int64
}

// newOneKey returns an unused key at time 0. With a zero base, its limit has no definition yet.
func newOneKey(t *testing.T, base Def) *oneKey {
	k := &oneKey{T: t}
	k.tab = New(Config{MaxKeys: 100, Now: func() int64 { return k.now }})
	k.l = learn(t, k.tab, ID("x"), base)
	return k
}

// at moves the clock to the given second.
func (k *oneKey) at(seconds int64) *oneKey {
	k.now = seconds * second
	return k
}

// These methods act on the key or its limit at k.now. charge applies a remote delta.

func (k *oneKey) take(n int64)    { k.tab.Take(k.l, 1, k.now, n) }
func (k *oneKey) charge(n int64)  { charge(k.tab, k.l, 1, k.now, n, k.now, bucket.Never) }
func (k *oneKey) setBase(d Def)   { define(k.T, k.tab, "x", d) }
func (k *oneKey) override(d Def)  { k.tab.SetOverride(k.l, 1, k.now, d, bucket.Never) }
func (k *oneKey) removeOverride() { k.tab.RemoveOverride(k.l, 1, k.now) }
func (k *oneKey) sweep()          { k.tab.Sweep(k.now, len(k.tab.shards), nil) }

// wantUsage checks the key's usage, and the definition under which it is kept.
func (k *oneKey) wantUsage(used int64, under Def) {
	k.Helper()
	if got := k.tab.KeptUsage(k.l, 1, k.now); got != used {
		k.Errorf("%d used, want %d", got, used)
	}
	if got := *k.l.UsageDef(1, k.now); got != under {
		k.Errorf("usage is kept under %+v, want %+v", got, under)
	}
}

func TestOverrideFollowsEarlierChangesOfTheLimit(t *testing.T) {
	k := newOneKey(t, slowRate)
	k.take(100)
	k.at(10).setBase(fastRate)
	k.at(50).override(planRate)
	k.wantUsage(60, planRate)
}

func TestRenewedOverrideKeepsItsLastChange(t *testing.T) {
	k := newOneKey(t, slowRate)
	k.take(100)
	k.at(1).override(planRate)
	k.at(5).override(planRate)
	if got, want := k.l.LastChange(1, k.now), (Change{slowRate, second}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestOverrideFollowsTheLimitsSettings(t *testing.T) {
	k := newOneKey(t, slowRate)
	k.override(planRate)
	local := slowRate
	local.Shared = false
	k.setBase(local)
	if got := k.l.DefFor(1, k.now); got.Shared || got.Bucket != planRate.Bucket {
		t.Errorf("got %+v, want the plan's rate without Shared", got)
	}
}

func TestOverrideDoesNotReviveExpiredUsage(t *testing.T) {
	k := newOneKey(t, slidingLog(10, 10*second))
	k.take(10)
	k.at(20).override(slidingLog(10, hour))
	k.wantUsage(0, slidingLog(10, hour))
}

func TestOverrideExpiresIntoTheBaseOfItsTime(t *testing.T) {
	k := newOneKey(t, slowRate)
	k.tab.SetOverride(k.l, 1, 0, planRate, 10*second)
	k.take(100)
	k.at(50).setBase(fastRate)
	k.at(60).wantUsage(90, fastRate)
}

func TestBlockingOverrideKeepsThePlansUsage(t *testing.T) {
	k := newOneKey(t, fastRate)
	k.override(planRate)
	k.take(70)
	k.override(blocking)
	k.at(50).wantUsage(70, planRate)
	k.tab.Spend(k.l, 1, k.now, 30, false)
	k.wantUsage(100, planRate)
	k.at(7200).sweep()
	k.wantUsage(96, planRate)
}

func TestIdleKeyUnderBlockingOverrideIsChargedAtTheBaseRate(t *testing.T) {
	k := newOneKey(t, slowRate)
	k.override(fastRate)
	k.take(1)
	k.override(blocking)
	k.at(10).l.ChargeDef(1, k.now)
	k.charge(30)
	k.at(60).wantUsage(30, slowRate)
}

func TestOverrideEndsDuringAPause(t *testing.T) {
	k := newOneKey(t, fastRate)
	k.override(planRate)
	k.take(100)
	k.at(1).setBase(blocking)
	k.at(2).removeOverride()
	k.at(9).wantUsage(100, planRate)
	k.at(10).setBase(fastRate)
	k.at(20).setBase(blocking)
	k.at(50).wantUsage(60, fastRate)
}

func TestDetachedOverrideReplaysNoChanges(t *testing.T) {
	k := newOneKey(t, slowRate)
	k.take(100)
	k.override(blocking)
	k.at(10).setBase(fastRate)
	k.at(20).setBase(blocking)
	k.at(30).removeOverride()
	k.at(40).wantUsage(100, slowRate)
	k.at(50).wantUsage(100, slowRate)
}

func TestBlockingOverridePrecedesTheDefinition(t *testing.T) {
	k := newOneKey(t, Def{})
	k.charge(30)
	k.override(blocking)
	k.setBase(slowRate)
	k.wantUsage(30, slowRate)
}

func TestDebtOutlastsItsOverride(t *testing.T) {
	small := tokenBucket(1, hour, 1)
	k := newOneKey(t, small)
	k.override(tokenBucket(1, hour, 1000))
	k.charge(4000)
	k.removeOverride()
	k.take(1)
	k.wantUsage(3001, small)
	k.at(7200).sweep()
	k.take(1)
	k.wantUsage(2999, small)
}

func TestOverrideIsRememberedForAHold(t *testing.T) {
	k := newOneKey(t, slowRate)
	k.override(planRate)
	k.take(100)
	k.removeOverride()
	k.at(7200).tab.Sweep(k.now, len(k.tab.shards), func(_, _ uint64) bool { return true })
	if got := k.l.LastChange(1, k.now).Def; got != planRate {
		t.Errorf("with a hold, the previous definition is %+v, want the plan", got)
	}
	k.sweep()
	if k.l.HasOverrides() {
		t.Error("without a hold, the ended override is still kept")
	}
}
