package table

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/window"
)

// fullTable returns a table that is filled by n keys of one limit, with the hashes 1 to n. Each key
// has used taken events at time 0.
func fullTable(t *testing.T, n int, record bool, taken int64, d Def) (*Table, *Limit) {
	tab := New(Config{MaxKeys: n, Record: record})
	l := define(t, tab, "x", d)
	for i := range n {
		if !tab.Take(l, uint64(i+1), 0, taken).OK {
			t.Fatalf("key %d denied, want it allowed", i)
		}
	}
	return tab, l
}

func TestNewKeyEvictsTheLeastUsed(t *testing.T) {
	tab, l := fullTable(t, 7, false, 5, tokenBucket(1, second, 10))
	charge(tab, l, 3, 0, -2, 0, 0) // now the least used
	tab.Take(l, 4, 0, 2)
	if got := tab.Take(l, 100, 0, 1); !got.OK || got.Remaining != 9 {
		t.Errorf("the new key: got %+v, want OK and 9 remaining", got)
	}
	for hash, want := range map[uint64]int64{1: 5, 2: 5, 3: 10, 4: 3, 5: 5, 6: 5, 7: 5} { // 3 was evicted
		if got := tab.Peek(l, hash, 0, 0).Remaining; got != want {
			t.Errorf("key %d: %d remain, want %d", hash, got, want)
		}
	}
	if got := tab.Stats(); got.Evicted != 1 || got.Overflowed != 0 || got.Keys != 7 {
		t.Errorf("got %+v, want one evicted", got)
	}
	checkInvariants(t, tab)
}

func TestNewKeyReplacesAnIdleEntry(t *testing.T) {
	tab, l := fullTable(t, 7, false, 5, tokenBucket(1, second, 10))
	charge(tab, l, 5, 0, -4, 0, 0)
	if got := tab.Take(l, 100, 2*second, 1); !got.OK {
		t.Errorf("the new key: got %+v, want OK", got)
	}
	if got := tab.Stats(); got.Evicted != 0 || got.Keys != 7 {
		t.Errorf("got %+v, want none evicted", got)
	}
	for _, hash := range []uint64{1, 2, 3, 4, 6, 7} {
		if got := tab.Peek(l, hash, 2*second, 0).Remaining; got != 7 {
			t.Errorf("key %d: %d remain, want 7", hash, got)
		}
	}
}

// If no key can be evicted, because all are exhausted, in debt or unsent, new keys share the budget
// of the overflow entry.
func TestNoVictim(t *testing.T) {
	for name, c := range map[string]struct {
		record bool
		taken  int64
		charge int64
	}{
		"at the limit": {record: false, taken: 10, charge: 0},
		"in debt":      {record: false, taken: 9, charge: 5},
		"unsent":       {record: true, taken: 1, charge: 0},
	} {
		t.Run(name, func(t *testing.T) {
			tab, l := fullTable(t, 14, c.record, c.taken, tokenBucket(1, second, 10))
			for hash := uint64(1); hash <= 14; hash++ {
				charge(tab, l, hash, 0, c.charge, 0, hour)
			}
			allowed := 0
			for hash := uint64(100); hash < 150; hash++ {
				if tab.Take(l, hash, 0, 1).OK {
					allowed++
				}
			}
			if allowed != 10 {
				t.Errorf("%d new keys allowed, want the 10 of the overflow entry", allowed)
			}
			charge(tab, l, 200, 0, 5, 0, hour) // a peer's new key overflows too
			if got := tab.Take(l, 201, 0, 1); got.RetryAfter != 6*second {
				t.Errorf("after a charge: got %+v, want to wait for 6 s", got)
			}
			if got := tab.Stats(); got.Overflowed != 52 || got.Evicted != 0 || got.Keys != 14 {
				t.Errorf("got %+v, want 52 overflowed", got)
			}
			for hash := uint64(1); hash <= 14; hash++ {
				want := max(10-c.taken-c.charge, 0)
				if got := tab.Peek(l, hash, 0, 0).Remaining; got != want {
					t.Errorf("key %d: %d remain, want %d", hash, got, want)
				}
			}
			flushDeltas(tab, allDeltas)
			if got := tab.Take(l, 300, 100*second, 1); !got.OK || got.Remaining != 9 {
				t.Errorf("once the keys are idle: got %+v, want OK and 9 remaining", got)
			}
			checkInvariants(t, tab)
			flushDeltas(tab, allDeltas)
			tab.Sweep(1000*second, 1, nil)
			if tab.shards[0].used != 0 {
				t.Errorf("%d entries after a sweep, want none", tab.shards[0].used)
			}
		})
	}
}

// Takes on the overflow entry are replicated like others, under the same hash on every node.
func TestOverflowIsShared(t *testing.T) {
	tab, l := fullTable(t, 14, true, 1, tokenBucket(1, second, 10))
	tab.Take(l, 100, 0, 1)
	tab.Take(l, 101, 0, 1)
	all, _, _ := flushDeltas(tab, allDeltas)
	found := false
	for _, k := range all {
		found = found || k == delta{limit: l, hash: l.overflow, n: 2, start: 0}
	}
	if !found {
		t.Errorf("flushed %v, want 2 events of the overflow entry", all)
	}
}

// Under every algorithm the least used key goes first. Exhausted keys and those of another limit
// stay.
func TestLeastOfEachKind(t *testing.T) {
	const now = 5 * second
	for name, d := range allAlgorithms(10, 100*second) {
		tab := New(Config{MaxKeys: 7})
		l, other := define(t, tab, name, d), define(t, tab, "other", d)
		tab.Take(other, 50, now, 1)
		for i, n := range []int64{2, 3, 4, 5, 10, 10} {
			tab.Take(l, uint64(i+1), now, n)
		}
		for i := range uint64(4) {
			tab.Take(l, 100+i, now, 10)
			if got := tab.Peek(l, i+1, now, 0).Remaining; got != 10 {
				t.Errorf("%s: key %d has %d remaining, want 10 after its eviction", name, i+1, got)
			}
		}
		tab.Take(l, 200, now, 1)
		if got := tab.Stats(); got.Evicted != 4 || got.Overflowed != 1 {
			t.Errorf("%s: got %+v, want 4 evicted and one overflowed", name, got)
		}
		checkInvariants(t, tab)
	}
}

// Under every algorithm, a sweep removes a key soon after it becomes idle, and not before.
func TestIdleKeysLeave(t *testing.T) {
	for name, c := range map[string]struct {
		def            Def
		keptAt, goneAt int64 // seconds
	}{
		"bucket":  {def: tokenBucket(10, 100*second, 10), keptAt: 40, goneAt: 46},
		"fixed":   {def: fixed(10, 100*second), keptAt: 104, goneAt: 106},
		"sliding": {def: sliding(10, 100*second), keptAt: 204, goneAt: 206},
		"log":     {def: slidingLog(10, 100*second), keptAt: 109, goneAt: 111},
		"daily":   {def: Def{Kind: Window, Window: window.NewCalendar(10, window.Day, nil)}, keptAt: 86404, goneAt: 86406},
	} {
		tab := New(Config{})
		l := define(t, tab, name, c.def)
		for i := range 100 {
			tab.Take(l, keyHash(i), 5*second, 3)
		}
		tab.Sweep(c.keptAt*second, 1<<16, nil)
		if got := tab.Stats().Keys; got != 100 {
			t.Errorf("%s: %d keys at %d s, want all", name, got, c.keptAt)
		}
		tab.Sweep(c.goneAt*second, 1<<16, nil)
		if got := tab.Stats().Keys; got != 0 {
			t.Errorf("%s: %d keys at %d s, want none", name, got, c.goneAt)
		}
		checkInvariants(t, tab)
	}
}

// A flood of new keys does not grow a full table's memory, and evicts neither an exhausted key nor
// one with more usage than the new keys.
func TestFlood(t *testing.T) {
	testkit.Long(t)
	for name, d := range allAlgorithms(10, hour) {
		for _, record := range []bool{false, true} {
			if !record && d.Kind != Bucket {
				continue
			}
			t.Run(fmt.Sprintf("%s record=%v", name, record), func(t *testing.T) { testFlood(t, d, record) })
		}
	}
}

func testFlood(t *testing.T, d Def, record bool) {
	maxKeys := 8_000
	if d.Kind != Bucket {
		maxKeys = 2_000
	}
	tab := New(Config{MaxKeys: maxKeys, Record: record})
	l := define(t, tab, "x", d)
	limited, used := l.Hash("limited"), l.Hash("used")
	tab.Take(l, limited, 0, 10)
	tab.Take(l, used, 0, 8)
	emit := func(*Limit, uint64, Row) {}
	now, full := int64(0), uint64(0)
	for i := range 12 * maxKeys {
		now += 1000
		tab.Take(l, l.Hash(fmt.Sprint("flood", i)), now, 1)
		if i%1000 == 0 {
			tab.Drain(allDeltas, emit)
			tab.Sweep(now, 4, nil)
		}
		if i == 2*maxKeys {
			full = liveHeapBytes()
		}
	}
	if got := tab.Take(l, limited, now, 1); got.OK {
		t.Errorf("the limited key: got %+v, want a denial", got)
	}
	if got := tab.Peek(l, used, now, 0).Remaining; got != 2 {
		t.Errorf("the used key: %d remain, want 2", got)
	}
	if got := liveHeapBytes(); got > full+full/20 {
		t.Errorf("heap grew from %d to %d bytes, want at most 5%% more", full, got)
	}
	if got := tab.Stats(); got.Keys != maxKeys || got.Overflowed != 0 {
		t.Errorf("got %+v, want %d keys and none overflowed", got, maxKeys)
	}
	checkInvariants(t, tab)
}

// Hashes that a peer chose to fall into one shard fill it only to its bound, and other shards keep
// working.
func TestCrowdedShard(t *testing.T) {
	tab := New(Config{MaxKeys: 100_000})
	l := define(t, tab, "x", tokenBucket(10, hour, 10))
	for i := range uint64(3_000) {
		charge(tab, l, i, 0, 1, 0, hour)
	}
	if got := int(tab.shards[0].used); got != tab.maxShard {
		t.Errorf("%d entries in the shard, want its bound %d", got, tab.maxShard)
	}
	if got := tab.Take(l, l.Hash("key"), 0, 1); !got.OK || got.Remaining != 9 {
		t.Errorf("another key: got %+v, want OK and 9 remaining", got)
	}
	checkInvariants(t, tab)
}

// liveHeapBytes collects garbage, and returns the size of the objects that remain.
func liveHeapBytes() uint64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // what the first left in pools, or to finalizers
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}
