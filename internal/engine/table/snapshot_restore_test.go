package table

import (
	"math"
	"reflect"
	"slices"
	"testing"

	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/window"
)

// dumpByKey returns a copy of the saved state of every key that is not idle.
func dumpByKey(tab *Table, now int64) map[limitKey]Saved {
	all := map[limitKey]Saved{}
	tab.Dump(now, func(l *Limit, s *Saved) {
		k := *s
		k.Log = slices.Clone(s.Log)
		all[limitKey{l, s.Hash}] = k
	})
	return all
}

// Under every algorithm, a table that is restored from a snapshot gives the same results as the
// original, and replicates none of the restored usage.
func TestDumpAndRestore(t *testing.T) {
	const now = 1005 * second
	tab, other := New(Config{Record: keepDeltas, MaxKeys: 5000}), New(Config{Record: keepDeltas, MaxKeys: 5000})
	limits := map[*Limit]*Limit{}
	rnd := testkit.Rand(t)
	for name, d := range allAlgorithms(10, 10*second) {
		l := define(t, tab, name, d)
		limits[l] = define(t, other, name, d)
		tab.Take(l, keyHash(2000), 5*second, 3) // expired by now
	}
	for at := range int64(3) {
		for l := range limits {
			for i := range 1000 {
				tab.Take(l, keyHash(i), (995+at*5)*second, rnd.Int64N(4))
			}
		}
	}
	unlimited := define(t, tab, "unlimited", Def{Kind: Unlimited})
	tab.Take(unlimited, 1, now, 1)
	tab.Charge(learn(t, tab, 9, Def{}), 1, now, Row{N: 5, Start: now}, 0)
	tab.Drain(allDeltas, discardDelta)

	all := dumpByKey(tab, now)
	if _, there := all[limitKey{tab.Lookup(ID("fixed")), keyHash(2000)}]; there {
		t.Error("the snapshot has an idle key, want it left out")
	}
	for id, k := range all {
		if limits[id.l] == nil {
			t.Fatalf("dumped a key of %v, want only limits with a rate", id.l.Def().Kind)
		}
		other.Restore(limits[id.l], now, &k)
		other.Restore(limits[id.l], now, &k) // once more changes nothing
	}
	for l, m := range limits {
		for i := range 2001 {
			if got, want := other.Peek(m, keyHash(i), now, 5), tab.Peek(l, keyHash(i), now, 5); got != want {
				t.Fatalf("%v, key %d: got %+v, want %+v", l.Def().Kind, i, got, want)
			}
		}
	}
	if again := dumpByKey(other, now); len(again) != len(all) || len(all) < 2000 {
		t.Errorf("dumped %d keys, then %d, want the same number, and at least 2000", len(all), len(again))
	}
	if got := flushByKey(other); len(got) > 0 {
		t.Errorf("flushed %d restored keys, want none", len(got))
	}
	checkInvariants(t, other)
}

// A snapshot converts usage to the active definition.
func TestDumpConverts(t *testing.T) {
	tab := New(Config{Record: keepDeltas})
	l := define(t, tab, "x", tokenBucket(10, 10*second, 10))
	tab.Take(l, testKey, 105*second, 6)
	define(t, tab, "x", fixed(10, 10*second))
	want := Saved{Hash: 7, At: 100 * second, Counts: [3]int64{6}}
	if got := dumpByKey(tab, 105*second)[limitKey{l, testKey}]; !reflect.DeepEqual(got, want) {
		t.Errorf("saved %+v, want %+v", got, want)
	}
	checkInvariants(t, tab)
}

// The saved and the local state describe the same events, so Restore keeps the higher usage, not
// the sum.
func TestRestoreMergesByMaximum(t *testing.T) {
	const now = 105 * second
	for _, c := range []struct {
		kind  string
		saved Saved
		left  int64 // of 10, with 4 used since 105 s
	}{
		{"bucket", Saved{At: 108 * second}, 6},
		{"bucket", Saved{At: 112 * second}, 3},
		{"bucket", Saved{At: 104 * second}, 6},
		{"fixed", Saved{At: 100 * second, Counts: [3]int64{3}}, 6},
		{"fixed", Saved{At: 100 * second, Counts: [3]int64{7, 9, 9}}, 3},
		{"fixed", Saved{At: 90 * second, Counts: [3]int64{7}}, 6},
		{"fixed", Saved{At: 110 * second, Counts: [3]int64{1, 7}}, 3},
		{"fixed", Saved{At: 110 * second, Counts: [3]int64{1, 2}}, 6},
		{"fixed", Saved{At: 107 * second, Counts: [3]int64{7}}, 3}, // other window boundaries
		{"sliding", Saved{At: 90 * second, Counts: [3]int64{6}}, 3},
		{"sliding", Saved{At: 100 * second, Counts: [3]int64{5, 6}}, 2},
		{"sliding", Saved{At: 110 * second, Counts: [3]int64{0, 5, 6}}, 2},
		{"log", Saved{Log: []window.Event{{At: 100 * second, N: 3}}}, 6},
		{"log", Saved{Log: []window.Event{{At: 100 * second, N: 3}, {At: 101 * second, N: 4}}}, 3},
		{"log", Saved{Log: []window.Event{{At: 90 * second, N: 9}}}, 6},
		{"log", Saved{Log: []window.Event{{At: 104 * second, N: 4}, {At: 102 * second, N: 3}, {At: 103 * second, N: -9}}}, 3},
	} {
		tab := New(Config{Record: keepDeltas})
		l := define(t, tab, "x", allAlgorithms(10, 10*second)[c.kind])
		tab.Take(l, testKey, now, 4)
		c.saved.Hash = testKey
		tab.Restore(l, now, &c.saved)
		if got := tab.Peek(l, testKey, now, 0).Remaining; got != c.left {
			t.Errorf("%s with %+v: %d remain, want %d", c.kind, c.saved, got, c.left)
		}
		if got := flushByKey(tab)[limitKey{l, testKey}]; len(got) != 1 {
			t.Errorf("%s: flushed %v, want only the local take of 4", c.kind, got)
		}
		checkInvariants(t, tab)
	}
}

// Older events are added to a restored bucket that was not full when they happened, even if it is
// full now.
func TestRestoreOfARecentlyRefilledBucket(t *testing.T) {
	const now = 1005 * second
	tab := New(Config{})
	l := define(t, tab, "x", tokenBucket(10, 10*second, 10))
	tab.Restore(l, now, &Saved{Hash: 7, At: now - second})       // full since then
	charge(tab, l, testKey, now, 4, now-3*second, math.MaxInt64) // when two were used
	if got := tab.Peek(l, testKey, now, 0).Remaining; got != 7 {
		t.Errorf("got %d left, want 7", got)
	}
}

// A refund that arrived before its take survives a restore, so that it still cancels the take.
func TestRestoreKeepsANegativeCount(t *testing.T) {
	const now = 1005 * second
	saved := Saved{Hash: 7, At: 1000 * second, Counts: [3]int64{-4, 3}}
	for name, d := range map[string]Def{"fixed": fixed(50, 1000*second), "sliding": sliding(50, 1000*second)} {
		tab := New(Config{})
		l := define(t, tab, name, d)
		tab.Restore(l, now, &saved)
		tab.Charge(l, testKey, now, Row{N: 10, Start: 1000 * second, Per: 1000 * second}, 0)
		if got := tab.Peek(l, testKey, now, 0).Remaining; name == "fixed" && got != 44 {
			t.Errorf("%s: got %d left, want 44 of 50", name, got)
		}
		tab.Dump(now, func(_ *Limit, s *Saved) {
			if s.Counts != [3]int64{6, 3} {
				t.Errorf("%s: got counts %v, want 6 and 3", name, s.Counts)
			}
		})
	}
}

// Restored counts go to their own windows, even if a peer's delta has moved the key one window
// ahead.
func TestRestoreBehind(t *testing.T) {
	tab := New(Config{})
	l := define(t, tab, "x", sliding(10, 10*second))
	tab.Take(l, testKey, 105*second, 1)
	tab.Charge(l, testKey, 105*second, Row{N: 2, Start: 110 * second, Per: 10 * second}, 0)
	tab.Restore(l, 105*second, &Saved{Hash: 7, At: 100 * second, Counts: [3]int64{3, 4}})
	if got := tab.Peek(l, testKey, 105*second, 0).Remaining; got != 5 {
		t.Errorf("%d remain, want 10 − 3 − 4/2", got)
	}
	if got := tab.Peek(l, testKey, 110*second, 0).Remaining; got != 5 {
		t.Errorf("in the next window %d remain, want 10 − 2 − 3", got)
	}
}

// Takes give consistent results after any state is restored, however invalid.
func TestRestoreAnything(t *testing.T) {
	rnd := testkit.Rand(t)
	number := func() int64 {
		switch rnd.IntN(4) {
		case 0:
			return math.MaxInt64
		case 1:
			return math.MinInt64
		case 2:
			return rnd.Int64N(1000 * second)
		}
		return int64(rnd.Uint64())
	}
	tab := New(Config{Record: keepDeltas, MaxKeys: 100})
	limits := []*Limit{learn(t, tab, 5, Def{}), define(t, tab, "none", Def{Kind: Blocked})}
	for name, d := range allAlgorithms(7, 13*second) {
		limits = append(limits, define(t, tab, name, d))
	}
	for range 20_000 {
		k := Saved{keyHash(rnd.IntN(200)), number(), uint64(number()), [3]int64{number(), number(), number()}, nil, nil, false, false, false}
		for range rnd.IntN(4) {
			k.Log = append(k.Log, window.Event{At: number(), N: number()})
		}
		l, now := limits[rnd.IntN(len(limits))], rnd.Int64N(1000*second)
		tab.Restore(l, now, &k)
		if got := tab.Take(l, k.Hash, now, 1); got.Remaining < 0 || got.Remaining > 7 || got.OK == (got.RetryAfter > 0) {
			t.Fatalf("after restoring %+v: got %+v, want 0 to 7 remaining, and a wait only if denied", k, got)
		}
		tab.Drain(allDeltas, discardDelta)
	}
	checkInvariants(t, tab)
}

// The usage of a restored key that does not fit goes to the overflow entry.
func TestRestoreIntoAFullTable(t *testing.T) {
	tab, l := fullTable(t, 14, false, 10, tokenBucket(1, second, 10))
	tab.Restore(l, 0, &Saved{Hash: 100, At: 8 * second})
	if got := tab.Peek(l, l.overflow, 0, 0).Remaining; got != 2 {
		t.Errorf("%d remain of the overflow entry, want 2", got)
	}
	checkInvariants(t, tab)
}

// A dump sees every key that was there all the time, though its shard grows or shrinks meanwhile
// and all its entries move.
func TestDumpWhileMoving(t *testing.T) {
	for name, c := range map[string]struct {
		keys int
		move func(tab *Table, l *Limit)
	}{
		"grows": {400, func(tab *Table, l *Limit) {
			for i := range 600 {
				tab.Take(l, keyHash(400+i), 0, 1)
			}
		}},
		"shrinks": {1000, func(tab *Table, l *Limit) {
			for i := range 600 {
				tab.Reset(l, keyHash(400+i), 0)
			}
			tab.Sweep(0, 1, nil)
		}},
	} {
		tab := New(Config{MaxKeys: 1000})
		l := define(t, tab, "x", fixed(10, hour))
		for i := range c.keys {
			tab.Take(l, keyHash(i), 0, 1)
		}
		seen, groups := map[uint64]int64{}, len(tab.shards[0].groups)
		tab.Dump(0, func(_ *Limit, s *Saved) {
			if seen[s.Hash] = s.Counts[0]; len(seen) == 200 {
				c.move(tab, l)
			}
		})
		for i := range 400 {
			if seen[keyHash(i)] != 1 {
				t.Fatalf("%s, key %d: saw %d events, want 1", name, i, seen[keyHash(i)])
			}
		}
		if len(tab.shards[0].groups) == groups {
			t.Errorf("%s: the entries did not move", name)
		}
		checkInvariants(t, tab)
	}
}
