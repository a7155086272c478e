package table

import (
	"math"
	"testing"
)

// In a full table, one limit (the holder) can yield an entry to another (the claimant). The longer
// the holder's usage lasts compared with the claimant's, the more evidence of a flood that takes.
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
			t.Errorf("%+v: got %v, want %v", c.contest, got, c.want)
		}
	}
}

// Whether a limit exceeds its share of a shard depends on both limits' keys and misfits. A misfit
// is a new key that had to evict usage or use the overflow entry.
func TestExceedsShare(t *testing.T) {
	tab := New(Config{})
	short, long := define(t, tab, "short", tokenBucket(1, second, 1)).index, define(t, tab, "long", fixed(1, hour)).index
	shareOf := func(limit uint32, keys int32, misfits int64) share {
		return share{limit: limit, keys: keys, misfits: misfits}
	}
	for _, c := range []struct {
		holder, claimant share
		want             bool
	}{
		{shareOf(short, 20, 0), shareOf(long, 0, 0), false}, // twice the minimum share of 320
		{shareOf(short, 21, 0), shareOf(long, 0, 0), true},
		{shareOf(short, 50, 0), shareOf(long, 49, 0), false},
		{shareOf(short, 50, 0), shareOf(long, 48, 0), true},
		{shareOf(short, 50, 1), shareOf(long, 0, 10), true},
		{shareOf(short, 50, 1), shareOf(long, 0, 11), false}, // the claimant floods
		{shareOf(long, 300, 20), shareOf(short, 20, 0), false},
		{shareOf(long, 300, 21), shareOf(short, 20, 0), true},
	} {
		if got := tab.exceedsShare(&c.holder, &c.claimant, 320, 0); got != c.want {
			t.Errorf("%+v against %+v: got %v, want %v", c.holder, c.claimant, got, c.want)
		}
	}
}

// Misfits count for as long as their usage, and for at least a minute.
func TestMisfitsExpire(t *testing.T) {
	for per, until := range map[int64]int64{second: 60 * second, hour: hour} {
		tab, l := fullTable(t, 7, false, 1, slidingLog(10, per))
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
		tab, l := fullTable(t, 20, false, 1, tokenBucket(1, hour, 1))
		tab.Take(define(t, tab, "claimant", tokenBucket(1, per, 1)), 100, 0, 1)
		if got := l.Displaced() != 0; got != evicted {
			t.Errorf("claimant per %d ns: evicted is %v, want %v", per, got, evicted)
		}
	}
}

// takeKeys takes n events at time 0 of each key in [from, to).
func takeKeys(tab *Table, l *Limit, from, to int, n int64) {
	for key := from; key < to; key++ {
		tab.Take(l, keyHash(key), 0, n)
	}
}

// countKeys returns the number of l's entries, excluding its overflow entry.
func countKeys(l *Limit) (n int) {
	l.table.Keys(0, math.MaxUint64, func(other *Limit, hash uint64) {
		if other == l && !l.IsOverflow(hash) {
			n++
		}
	})
	return n
}

func TestNewLimitClaimsItsMinimumShare(t *testing.T) {
	for size, want := range map[int]int{20: 1, 5 * minShareDivisor: 5} {
		tab := New(Config{MaxKeys: size})
		quota, l := define(t, tab, "quota", slowRate), define(t, tab, "new", fastRate)
		takeKeys(tab, quota, 0, size, 5)
		takeKeys(tab, l, 0, 8, 1)
		if got := countKeys(l); got != want || tab.Stats().Overflowed != 0 {
			t.Errorf("table of %d: the new limit has %d keys, want %d: %+v", size, got, want, tab.Stats())
		}
	}
}

func TestLargestExcessYieldsFirst(t *testing.T) {
	for _, sizes := range [][3]int{{50, 30, 20}, {20, 50, 30}, {30, 20, 50}} {
		tab := New(Config{MaxKeys: 100})
		var holders [3]*Limit
		for i, name := range []string{"a", "b", "c"} {
			holders[i] = define(t, tab, name, fastRate)
			takeKeys(tab, holders[i], 0, sizes[i], 5)
		}
		takeKeys(tab, define(t, tab, "quota", slowRate), 0, 10, 1)
		for i, l := range holders {
			if got := countKeys(l); got != min(sizes[i], 40) {
				t.Errorf("%v: the limit with %d keys has %d left, want %d", sizes, sizes[i], got, min(sizes[i], 40))
			}
		}
	}
}

func TestSharesFollowTheEntries(t *testing.T) {
	tab, l := fullTable(t, 7, false, 10, tokenBucket(1, second, 10))
	tab.Take(l, 100, 0, 1) // creates the overflow entry
	s := tab.shard(100)
	if got := s.sharesAt(0).of(l.index).keys; got != 7 {
		t.Errorf("the share has %d keys, want 7", got)
	}
	quota := define(t, tab, "quota", slowRate)
	for key := range 8 { // the first 7 replace idle entries
		tab.Take(quota, keyHash(key), 20*second, 1)
	}
	if got := s.sharesAt(20 * second); len(got) != 1 || got[0].keys != 7 || got[0].misfits != 1 {
		t.Errorf("got %+v, want only the quota, with 7 keys and 1 misfit", got)
	}
}

// A small limit that needs an entry evicts a one-off key (one event) of a large limit that is being
// scanned, rather than a customer (several events) of its own. Otherwise it evicts its own key.
func TestScannedLimitGivesUpOneOffKeys(t *testing.T) {
	for name, c := range map[string]struct {
		largeUsed, smallUsed int64
		scanned              bool
		newKeys, gained      int
	}{
		"customers against a scan": {largeUsed: 1, smallUsed: 5, scanned: true, newKeys: 1, gained: 1},
		"no scan":                  {largeUsed: 1, smallUsed: 5, newKeys: 1},
		"customers on both sides":  {largeUsed: 2, smallUsed: 5, scanned: true, newKeys: 1},
		"one-off keys on both":     {largeUsed: 1, smallUsed: 1, scanned: true, newKeys: 1},
		"until it is the flood":    {largeUsed: 1, smallUsed: 5, scanned: true, newKeys: 20, gained: 2 + floodMargin + 1},
	} {
		tab := New(Config{MaxKeys: 100})
		large, small := define(t, tab, "large", slowRate), define(t, tab, "small", fastRate)
		takeKeys(tab, large, 0, 95, c.largeUsed)
		takeKeys(tab, small, 0, 5, c.smallUsed)
		if c.scanned {
			takeKeys(tab, large, 95, 96, c.largeUsed)
		}
		takeKeys(tab, small, 5, 5+c.newKeys, c.smallUsed)
		if got := countKeys(small) - 5; got != c.gained {
			t.Errorf("%s: the small limit gained %d entries, want %d", name, got, c.gained)
		}
	}
}

func TestEqualLimitKeepsItsOneOffKeys(t *testing.T) {
	for first := range 2 { // either limit can win the tie for the largest
		tab := New(Config{MaxKeys: 14})
		limits := [...]*Limit{define(t, tab, "a", slowRate), define(t, tab, "b", slowRate)}
		scanned, l := limits[first], limits[1-first]
		for _, each := range limits {
			takeKeys(tab, each, 0, 7, 1)
		}
		takeKeys(tab, l, 0, 7, 4)
		takeKeys(tab, scanned, 7, 8, 1)
		takeKeys(tab, l, 7, 8, 5)
		if got := countKeys(scanned); got != 7 {
			t.Errorf("%d keys are left, want 7", got)
		}
	}
}
