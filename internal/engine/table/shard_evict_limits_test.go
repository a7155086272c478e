package table

import (
	"testing"
)

// A limit's overflow entry is one budget for all of its keys that do not fit into the table.

// A limit's share is its part of a full shard. Any limit can claim a minimum share of 1/minShareDivisor. A misfit
// is a new key that had to evict usage or use the overflow entry. A limit floods if it has more than twice the
// misfits of another, plus floodMargin. Usage lasts for hours under slowRate, and for seconds under fastRate.

// In a full table, one limit (the holder) can yield an entry to another (the claimant). The longer the
// holder's usage lasts compared with the claimant's, the more evidence of a flood that takes. [shareContest]
// describes each fact.
func TestHolderYields(t *testing.T) {
	const noRate, shorter, equal, longer = 0, 1, 2, 3
	for _, c := range []struct {
		contest shareContest
		want    bool
	}{
		{shareContest{holderLifetime: longer, larger: true, floods: true, outgrowsShard: true}, true},
		{shareContest{holderLifetime: longer, floods: true, outgrowsShard: true, overflowing: true}, false},
		{shareContest{holderLifetime: longer, larger: true, outgrowsShard: true}, false},
		{shareContest{holderLifetime: longer, larger: true, floods: true}, false},
		{shareContest{holderLifetime: noRate, larger: true, floods: true}, false},
		{shareContest{holderLifetime: equal, floods: true}, true},
		{shareContest{holderLifetime: equal, larger: true, outgrowsShard: true, overflowing: true}, false},
		{shareContest{holderLifetime: shorter, floods: true}, true},
		{shareContest{holderLifetime: shorter, larger: true}, true},
		{shareContest{holderLifetime: shorter, overflowing: true}, true},
		{shareContest{holderLifetime: shorter, outgrowsShard: true}, false},
	} {
		c.contest.claimantLifetime = equal
		if got := c.contest.holderYields(); got != c.want {
			t.Errorf("%+v: got %v, want %v", c.contest, got, c.want)
		}
	}
}

// Whether a limit exceeds its share of a shard depends on both limits' keys and misfits.
func TestExceedsShare(t *testing.T) {
	const shardSize = 320 // so the minimum share is 10
	tab := New(Config{})
	short, long := define(t, tab, "short", tokenBucket(1, second, 1)).index, define(t, tab, "long", fixed(1, hour)).index
	for _, c := range []struct {
		holder, claimant share
		want             bool
	}{
		{share{limit: short, keys: 20}, share{limit: long, keys: 0}, false}, // at most twice the minimum share
		{share{limit: short, keys: 21}, share{limit: long, keys: 0}, true},
		{share{limit: short, keys: 50}, share{limit: long, keys: 49}, false}, // yielding would make the holder the smaller one
		{share{limit: short, keys: 50}, share{limit: long, keys: 48}, true},
		{share{limit: short, keys: 50, misfits: 1}, share{limit: long, keys: 0, misfits: 10}, true},
		{share{limit: short, keys: 50, misfits: 1}, share{limit: long, keys: 0, misfits: 11}, false}, // the claimant floods
		{share{limit: long, keys: 300, misfits: 20}, share{limit: short, keys: 20}, false},
		{share{limit: long, keys: 300, misfits: 21}, share{limit: short, keys: 20}, true}, // keys and misfits exceed shardSize
	} {
		if got := tab.exceedsShare(&c.holder, &c.claimant, shardSize, timeZero); got != c.want {
			t.Errorf("%+v against %+v: got %v, want %v", c.holder, c.claimant, got, c.want)
		}
	}
}

// Misfits count for as long as their usage, and for at least a minute.
func TestMisfitsExpire(t *testing.T) {
	for per, until := range map[int64]int64{second: 60 * second, hour: hour} {
		tab, l := fullTable(t, Config{MaxKeys: 7}, events(1), slidingLog(10, per))
		tab.Take(l, newKey, timeZero, events(1))
		s := tab.shard(newKey)
		if got := s.sharesAt(until).of(l.index); got.misfits != 1 || got.keys != 7 {
			t.Errorf("per %d ns: got %+v, want 1 misfit and 7 keys", per, got)
		}
		if got := s.sharesAt(until + 1).of(l.index); got.misfits != 0 {
			t.Errorf("per %d ns: got %+v, want no misfit", per, got)
		}
	}
}

// Only a limit with more than its share loses exhausted keys. Here that is so if the claimant's usage lasts
// longer than the holder's hour.
func TestExhaustedKeysYieldOnlyAnExcess(t *testing.T) {
	for per, evicted := range map[int64]bool{second: false, 2 * hour: true} {
		tab, l := fullTable(t, Config{MaxKeys: 20}, events(1), tokenBucket(1, hour, 1))
		tab.Take(define(t, tab, "claimant", tokenBucket(1, per, 1)), newKey, timeZero, events(1))
		if got := l.Displaced() != 0; got != evicted {
			t.Errorf("claimant per %d ns: evicted is %v, want %v", per, got, evicted)
		}
	}
}

// takeKeys takes n events at time 0 of each of the keys.
func takeKeys(tab *Table, l *Limit, keys keyRange, n int64) {
	for key := keys.from; key < keys.to; key++ {
		tab.Take(l, keyHash(key), timeZero, n)
	}
}

// countKeys returns the number of l's entries, excluding its overflow entry.
func countKeys(l *Limit) (n int) {
	l.table.Keys(minHash, maxHash, func(other *Limit, hash uint64) {
		if other == l && !l.IsOverflow(hash) {
			n++
		}
	})
	return n
}

// In a full table, a new limit gets its minimum share, and at least one entry.
func TestNewLimitClaimsItsMinimumShare(t *testing.T) {
	for size, want := range map[int]int{20: 1, 5 * minShareDivisor: 5} {
		tab := New(Config{MaxKeys: size})
		quota, l := define(t, tab, "quota", slowRate), define(t, tab, "new", fastRate)
		takeKeys(tab, quota, keyRange{0, size}, events(5))
		takeKeys(tab, l, keyRange{0, 8}, events(1))
		if got := countKeys(l); got != want || tab.Stats().Overflowed != 0 {
			t.Errorf("table of %d: the new limit has %d keys, want %d: %+v", size, got, want, tab.Stats())
		}
	}
}

// If several limits exceed their share, the largest loses keys first. Here the one with 50 loses all 10.
func TestLargestExcessYieldsFirst(t *testing.T) {
	for _, sizes := range [][3]int{{50, 30, 20}, {20, 50, 30}, {30, 20, 50}} {
		tab := New(Config{MaxKeys: 100})
		var holders [3]*Limit
		for i, name := range []string{"a", "b", "c"} {
			holders[i] = define(t, tab, name, fastRate)
			takeKeys(tab, holders[i], keyRange{0, sizes[i]}, events(5))
		}
		takeKeys(tab, define(t, tab, "quota", slowRate), keyRange{0, 10}, events(1))

		for i, l := range holders {
			if got := countKeys(l); got != min(sizes[i], 50-10) {
				t.Errorf("%v: the limit with %d keys has %d left, want %d", sizes, sizes[i], got, min(sizes[i], 50-10))
			}
		}
	}
}

// A share counts its limit's entries except the overflow entry, and is removed with the last of them.
func TestSharesFollowTheEntries(t *testing.T) {
	tab, l := fullTable(t, Config{MaxKeys: 7}, events(10), tokenBucket(1, second, 10))
	tab.Take(l, newKey, timeZero, events(1)) // creates the overflow entry
	s := tab.shard(newKey)
	if got := s.sharesAt(timeZero).of(l.index).keys; got != 7 {
		t.Errorf("the share has %d keys, want 7", got)
	}

	quota := define(t, tab, "quota", slowRate)
	for key := range 8 { // the first 7 replace idle entries
		tab.Take(quota, keyHash(key), 20*second, events(1))
	}
	if got := s.sharesAt(20 * second); len(got) != 1 || got[0].keys != 7 || got[0].misfits != 1 {
		t.Errorf("got %+v, want only the quota, with 7 keys and 1 misfit", got)
	}
}

// A small limit that needs an entry evicts a one-off key (one event) of a large limit that is being scanned,
// rather than a customer (several events) of its own. Otherwise it evicts its own key. To scan a limit is to
// send it new keys that do not fit.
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

		// The large limit has 1 misfit, so the small one floods once it has more than 2 + floodMargin.
		"until it is the flood": {largeUsed: 1, smallUsed: 5, scanned: true, newKeys: 20, gained: 2 + floodMargin + 1},
	} {
		tab := New(Config{MaxKeys: 100})
		large, small := define(t, tab, "large", slowRate), define(t, tab, "small", fastRate)
		takeKeys(tab, large, keyRange{0, 95}, c.largeUsed)
		takeKeys(tab, small, keyRange{0, 5}, c.smallUsed)
		if c.scanned {
			takeKeys(tab, large, keyRange{95, 96}, c.largeUsed)
		}
		takeKeys(tab, small, keyRange{5, 5 + c.newKeys}, c.smallUsed)

		if got := countKeys(small) - 5; got != c.gained {
			t.Errorf("%s: the small limit gained %d entries, want %d", name, got, c.gained)
		}
	}
}

// A scanned limit gives up no one-off key to a limit that has as many keys.
func TestEqualLimitKeepsItsOneOffKeys(t *testing.T) {
	for first := range 2 { // either limit can win the tie for the largest
		tab := New(Config{MaxKeys: 14})
		limits := [...]*Limit{define(t, tab, "a", slowRate), define(t, tab, "b", slowRate)}
		scanned, l := limits[first], limits[1-first]
		for _, each := range limits {
			takeKeys(tab, each, keyRange{0, 7}, events(1))
		}
		takeKeys(tab, l, keyRange{0, 7}, events(4))
		takeKeys(tab, scanned, keyRange{7, 8}, events(1))
		takeKeys(tab, l, keyRange{7, 8}, events(5))

		if got := countKeys(scanned); got != 7 {
			t.Errorf("%d keys are left, want 7", got)
		}
	}
}
