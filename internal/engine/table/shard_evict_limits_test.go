package table

import "testing"

func TestHolderYields(t *testing.T) {
	for _, c := range []struct {
		contest shareContest
		want    bool
	}{
		{shareContest{holderLifetime: 3, larger: true, floods: true, outgrowsShard: true}, true},
		{shareContest{holderLifetime: 3, floods: true, outgrowsShard: true, overflowing: true}, false},
		{shareContest{holderLifetime: 3, larger: true, outgrowsShard: true}, false},
		{shareContest{holderLifetime: 3, larger: true, floods: true}, false},
		{shareContest{holderLifetime: 0, larger: true, floods: true}, false},
		{shareContest{holderLifetime: 2, floods: true}, true},
		{shareContest{holderLifetime: 2, larger: true, outgrowsShard: true, overflowing: true}, false},
		{shareContest{holderLifetime: 1, floods: true}, true},
		{shareContest{holderLifetime: 1, larger: true}, true},
		{shareContest{holderLifetime: 1, overflowing: true}, true},
		{shareContest{holderLifetime: 1, outgrowsShard: true}, false},
	} {
		c.contest.claimantLifetime = 2
		if got := c.contest.holderYields(); got != c.want {
			t.Errorf("%+v: got %v", c.contest, got)
		}
	}
}

func TestExceedsShare(t *testing.T) {
	tab := New(Config{})
	short, long := define(t, tab, "short", def(1, second, 1)).index, define(t, tab, "long", fixed(1, hour)).index
	of := func(limit uint32, keys int32, misfits int64) share {
		return share{limit: limit, keys: keys, misfits: misfits}
	}
	for _, c := range []struct {
		holder, claimant share
		want             bool
	}{
		{of(short, 20, 0), of(long, 0, 0), false}, // twice the minimum share of 320
		{of(short, 21, 0), of(long, 0, 0), true},
		{of(short, 50, 0), of(long, 49, 0), false},
		{of(short, 50, 0), of(long, 48, 0), true},
		{of(short, 50, 1), of(long, 0, 10), true},
		{of(short, 50, 1), of(long, 0, 11), false}, // the claimant floods
		{of(long, 300, 20), of(short, 20, 0), false},
		{of(long, 300, 21), of(short, 20, 0), true},
	} {
		if got := tab.exceedsShare(&c.holder, &c.claimant, 320, 0); got != c.want {
			t.Errorf("%+v against %+v: got %v", c.holder, c.claimant, got)
		}
	}
}

// Misfits count for as long as their usage, and for at least a minute.
func TestMisfitsExpire(t *testing.T) {
	for per, until := range map[int64]int64{second: 60 * second, hour: hour} {
		tab, l := fullTable(t, 7, false, 1, logging(10, per))
		tab.Take(l, 100, 0, 1)
		s := tab.shard(100)
		if got := s.sharesAt(until).of(l.index); got.misfits != 1 || got.keys != 7 {
			t.Errorf("per %d ns: got %+v, want 1 misfit and 7 keys", per, got)
		}
		if got := s.sharesAt(until + 1).of(l.index); got.misfits != 0 {
			t.Errorf("per %d ns: got %+v, want no misfit", per, got)
		}
	}
}

// Only a limit with more than its share loses exhausted keys.
func TestExhaustedKeysYieldOnlyAnExcess(t *testing.T) {
	for per, evicted := range map[int64]bool{second: false, 2 * hour: true} {
		tab, l := fullTable(t, 20, false, 1, def(1, hour, 1))
		tab.Take(define(t, tab, "claimant", def(1, per, 1)), 100, 0, 1)
		if got := l.Displaced() != 0; got != evicted {
			t.Errorf("claimant per %d ns: evicted is %v", per, got)
		}
	}
}
