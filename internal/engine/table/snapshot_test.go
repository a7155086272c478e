package table

import (
	"math"
	"slices"
	"testing"

	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/internal/testkit"
)

// A snapshot ([Table.Cut]) flushes a key's deltas before it emits the key. A table that merges the
// snapshot and applies the later deltas therefore counts every take exactly once.
func TestCutAndMerge(t *testing.T) {
	const now = 1005 * second
	for _, keys := range []int{1000, 200_000} { // one shard, and many
		tab, other := New(Config{Record: keepDeltas, MaxKeys: keys}), New(Config{Record: keepDeltas, MaxKeys: 3000})
		rnd := testkit.Rand(t)
		hashes := make([]uint64, 200)
		for i := range hashes {
			hashes[i] = rnd.Uint64()
		}
		limits := map[*Limit]*Limit{}
		for name, d := range allAlgorithms(50, 1000*second) {
			limits[define(t, tab, name, d)] = define(t, other, name, d)
		}
		unknown := learn(t, tab, 9, Def{})
		limits[unknown] = learn(t, other, 9, Def{})
		for _, h := range hashes {
			tab.Charge(unknown, h, now, Row{N: 5, Start: now}, 0)
		}
		taken, flushed := map[limitKey]int64{}, map[limitKey]int64{}
		take := func(tab *Table, l *Limit, h uint64) {
			if n := rnd.Int64N(4); l.Def().Kind != Unknown && tab.Take(l, h, now, n).OK {
				taken[limitKey{l, h}] += n
			}
		}
		countFlushed := func(l *Limit, h uint64, r Row) { flushed[limitKey{l, h}] += r.N }
		for l := range limits {
			for _, h := range hashes {
				take(tab, l, h)
			}
		}
		tab.Drain(urgentDeltas, countFlushed)
		const chunks = 16
		for c := range uint64(chunks) {
			for l := range limits { // of keys in earlier and later chunks
				take(tab, l, hashes[rnd.IntN(len(hashes))])
			}
			first := c << 60
			tab.Cut(now, first, first|math.MaxUint64>>4, countFlushed, func(l *Limit, s *Saved) {
				if s.Hash>>60 != c {
					t.Fatalf("got key %x, want only keys of chunk %x", s.Hash, c)
				}
				if id := (limitKey{l, s.Hash}); flushed[id] != taken[id] {
					t.Fatalf("a key was emitted with %d events flushed, want all %d", flushed[id], taken[id])
				}
				k := *s
				k.Log = slices.Clone(s.Log)
				other.Merge(limits[l], now, Other{Saved: &k, As: l.Def()})
			})
			checkInvariants(t, tab)
		}
		tab.Drain(allDeltas, func(l *Limit, h uint64, r Row) {
			countFlushed(l, h, r)
			other.Charge(limits[l], h, now, r, bucket.Never)
		})
		for l, m := range limits {
			for _, h := range hashes {
				if id := (limitKey{l, h}); flushed[id] != taken[id] {
					t.Errorf("%v: flushed %d events, want %d", l.Def().Kind, flushed[id], taken[id])
				}
				if got, want := other.Peek(m, h, now, 5), tab.Peek(l, h, now, 5); got != want {
					t.Fatalf("%v: got %+v, want %+v", l.Def().Kind, got, want)
				}
			}
		}
		u := other.Lookup(9)
		learn(t, other, 9, tokenBucket(50, 1000*second, 50))
		if got := other.Peek(u, hashes[0], now, 0).Remaining; got != 45 {
			t.Errorf("got %d left of a limit learned later, want 45", got)
		}
		checkInvariants(t, other)
	}
}

// Merge adds the local usage that a snapshot lacks: the flushed deltas in Other.More, and the
// unsent ones. A second merge changes nothing.
func TestMergeAddsDeltasThatTheDonorLacks(t *testing.T) {
	const now = 1005 * second
	for name, d := range allAlgorithms(50, 1000*second) {
		donor, tab := New(Config{Record: keepDeltas}), New(Config{Record: keepDeltas})
		l, m := define(t, donor, name, d), define(t, tab, name, d)
		donor.Take(l, testKey, now, 10) // includes 4 that it received from tab
		tab.Take(m, testKey, now, 4+3)
		var more []Row
		tab.Drain(allDeltas, func(_ *Limit, _ uint64, r Row) { r.N -= 4; more = append(more, r) })
		tab.Take(m, testKey, now, 2)
		merge := func() {
			donor.Cut(now, 0, math.MaxUint64, discardDelta, func(_ *Limit, s *Saved) { tab.Merge(m, now, Other{Saved: s, As: l.Def(), More: more}) })
		}
		for range 2 {
			merge()
			if got, want := tab.Peek(m, testKey, now, 0).Remaining, int64(50-10-3-2); got != want {
				t.Errorf("%s: got %d left, want %d", name, got, want)
			}
		}
		all, _, _ := flushDeltas(tab, allDeltas)
		if len(all) != 1 || all[0].n != 2 {
			t.Errorf("%s: got %v unsent, want 2 events", name, all)
		}
		checkInvariants(t, tab)
	}
}

// Merge preserves the usage of a donor that has another algorithm or rate.
func TestMergeAcrossDefinitions(t *testing.T) {
	const now = 1005 * second
	for from, d := range allAlgorithms(50, 1000*second) {
		for to, e := range allAlgorithms(40, 990*second) {
			donor, tab := New(Config{}), New(Config{})
			l, m := define(t, donor, "a", d), define(t, tab, "a", e)
			donor.Take(l, testKey, now, 10)
			donor.Cut(now, 0, math.MaxUint64, discardDelta, func(_ *Limit, s *Saved) { tab.Merge(m, now, Other{Saved: s, As: l.Def()}) })
			if got := tab.Peek(m, testKey, now, 0).Remaining; got < 29 || got > 31 {
				t.Errorf("%s to %s: got %d left, want about 30", from, to, got)
			}
			checkInvariants(t, tab)
		}
	}
}

// A log's unsent refund is stored outside its entry, which is removed if it becomes empty. A
// snapshot must still flush the refund, or a joining node would get the key without the events and
// then the refund too.
func TestCutFlushesSpilledDeltas(t *testing.T) {
	const now = 1000 * second
	tab := New(Config{Record: keepDeltas})
	l := define(t, tab, "a", allAlgorithms(50, 1000*second)["log"])
	mark := tab.Mark(l, now)
	tab.Take(l, testKey, now, 3)
	tab.Drain(allDeltas, discardDelta)
	tab.Refund(l, testKey, now+1, 3, mark)
	tab.Sweep(now+2, 1<<16, nil)
	flushed := int64(0)
	tab.Cut(now+3, 0, math.MaxUint64, func(_ *Limit, _ uint64, r Row) { flushed += r.N }, func(*Limit, *Saved) { t.Error("the snapshot has a key, want none") })
	tab.Drain(allDeltas, func(_ *Limit, _ uint64, r Row) { t.Errorf("flushed %+v after the snapshot, want nothing", r) })
	if flushed != -3 {
		t.Errorf("the snapshot flushed %d events, want -3", flushed)
	}
	checkInvariants(t, tab)
}

// Keys finds every key of a range once, including idle ones.
func TestKeys(t *testing.T) {
	for _, maxKeys := range []int{1000, 200_000} { // one shard, and many
		tab := New(Config{Record: keepDeltas, MaxKeys: maxKeys})
		a, b := define(t, tab, "a", tokenBucket(50, second, 50)), define(t, tab, "b", fixed(50, second))
		rnd := testkit.Rand(t)
		const first, last = 1 << 62, 1<<63 + 5
		want := make(map[limitKey]int)
		for range 300 {
			h := rnd.Uint64()
			for _, l := range []*Limit{a, b} {
				if tab.Take(l, h, 0, 1); h >= first && h <= last {
					want[limitKey{l, h}] = 1
				}
			}
		}
		tab.Take(a, last, 0, 1)
		want[limitKey{a, last}] = 1
		tab.Keys(first, last, func(l *Limit, h uint64) { want[limitKey{l, h}]-- })
		if len(want) < 100 {
			t.Fatalf("got %d keys, want at least 100", len(want))
		}
		for id, n := range want {
			if n != 0 {
				t.Errorf("key %x of %v was found %d times, want once if it is in the range", id.hash, id.l.Def().Kind, 1-n)
			}
		}
	}
}

// If the other node has no usage of a key, an exact merge leaves only Other.More and the unsent
// delta. Any other merge keeps the local usage.
func TestMergeOfNothing(t *testing.T) {
	const now = 1005 * second
	for name, d := range allAlgorithms(50, 1000*second) {
		tab := New(Config{Record: keepDeltas})
		l := define(t, tab, name, d)
		charge(tab, l, 7, now, 10, now, math.MaxInt64)
		tab.Take(l, 7, now, 2)
		o := tab.Nothing(l, 7, now)
		tab.Merge(l, now, o)
		if got := tab.Peek(l, 7, now, 0).Remaining; got != 38 {
			t.Errorf("%s: got %d left, by maximum, want 38", name, got)
		}
		o.More, o.Exact = []Row{{N: 3, Start: now}}, true
		if d.Kind == Window {
			f := l.current.Load().frameAt(tab.Wall(now))
			o.More = []Row{{N: 3, Start: f.From, Per: f.To - f.From}}
		}
		for range 2 {
			tab.Merge(l, now, o)
			if got := tab.Peek(l, 7, now, 0).Remaining; got != 45 {
				t.Errorf("%s: got %d left, want 45: 3 flushed and 2 unsent", name, got)
			}
		}
		tab.Merge(l, now, Other{Saved: o.Saved, As: o.As, Exact: true})
		if got := tab.Peek(l, 7, now, 0).Remaining; got != 48 {
			t.Errorf("%s: got %d left, want 48: 2 unsent", name, got)
		}
		tab.Merge(l, now, Other{Saved: tab.Nothing(l, 8, now).Saved, As: l.Def(), Exact: true})
		if got := tab.Stats().Keys; got != 1 {
			t.Errorf("%s: got %d keys, want 1: a key without usage needs no entry", name, got)
		}
		checkInvariants(t, tab)
	}
	tab := New(Config{})
	u := learn(t, tab, 9, Def{})
	tab.Charge(u, 7, now, Row{N: 5, Start: now}, 0)
	o := tab.Nothing(u, 7, now)
	o.Exact = true
	tab.Merge(u, now, o)
	learn(t, tab, 9, tokenBucket(50, 1000*second, 50))
	if got := tab.Peek(u, 7, now, 0).Remaining; got != 50 {
		t.Errorf("got %d left of a limit learned later, want 50", got)
	}
}

// Merge adds Other.Lack to the local usage, and then keeps the higher of the two nodes' usage.
func TestMergeAddsDeltasThatThisNodeLacks(t *testing.T) {
	const now = 1005 * second
	for name, d := range allAlgorithms(50, 1000*second) {
		for _, here := range []int64{20, 5} {
			donor, tab := New(Config{}), New(Config{})
			l, m := define(t, donor, name, d), define(t, tab, name, d)
			donor.Take(l, testKey, now, 6+8) // 8 of it held
			tab.Take(m, testKey, now, here)
			lack := []Row{{N: 8, Start: now}}
			if d.Kind == Window {
				f := m.current.Load().frameAt(tab.Wall(now))
				lack = []Row{{N: 8, Start: f.From, Per: f.To - f.From}}
			}
			donor.Cut(now, 0, math.MaxUint64, discardDelta, func(_ *Limit, s *Saved) {
				tab.Merge(m, now, Other{Saved: s, As: l.Def(), Lack: lack})
			})
			if got, want := tab.Peek(m, testKey, now, 0).Remaining, 50-max(here, 6)-8; got != want {
				t.Errorf("%s: got %d left with %d here, want %d", name, got, here, want)
			}
		}
	}
}
