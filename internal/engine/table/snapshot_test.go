package table

import (
	"math"
	"slices"
	"testing"

	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/internal/testkit"
)

// A cut and what was drained before it tell all that was taken, once; merged elsewhere
// with what is drained after it, every key has the count of here.
func TestCutAndMerge(t *testing.T) {
	const now = 1005 * second
	for _, keys := range []int{1000, 200_000} { // one shard, and many
		tab, other := New(Config{Record: true, MaxKeys: keys}), New(Config{Record: true, MaxKeys: 3000})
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
			tab.Charge(unknown, h, now, Row{5, now, 0}, 0)
		}
		taken, told := map[limitKey]int64{}, map[limitKey]int64{}
		take := func(tab *Table, l *Limit, h uint64) {
			if n := rnd.Int64N(4); l.Def().Kind != Unknown && tab.Take(l, h, now, n).OK {
				taken[limitKey{l, h}] += n
			}
		}
		tell := func(l *Limit, h uint64, r Row) { told[limitKey{l, h}] += r.N }
		for l := range limits {
			for _, h := range hashes {
				take(tab, l, h)
			}
		}
		tab.Drain(true, tell)
		const chunks = 16
		for c := range uint64(chunks) {
			for l := range limits { // of keys that were cut, and of others
				take(tab, l, hashes[rnd.IntN(len(hashes))])
			}
			first := c << 60
			tab.Cut(now, first, first|math.MaxUint64>>4, tell, func(l *Limit, s *Saved) {
				if s.Hash>>60 != c {
					t.Fatalf("key %x in the cut of %x", s.Hash, c)
				}
				if id := (limitKey{l, s.Hash}); told[id] != taken[id] {
					t.Fatalf("cut with %d told of %d", told[id], taken[id])
				}
				k := *s
				k.Log = slices.Clone(s.Log)
				other.Merge(limits[l], now, Other{Saved: &k, As: l.Def()})
			})
			checkInvariants(t, tab)
		}
		tab.Drain(false, func(l *Limit, h uint64, r Row) {
			tell(l, h, r)
			other.Charge(limits[l], h, now, r, bucket.Never)
		})
		for l, m := range limits {
			for _, h := range hashes {
				if id := (limitKey{l, h}); told[id] != taken[id] {
					t.Errorf("%v: told %d of %d", l.Def().Kind, told[id], taken[id])
				}
				if got, want := other.Peek(m, h, now, 5), tab.Peek(l, h, now, 5); got != want {
					t.Fatalf("%v: %+v, want %+v", l.Def().Kind, got, want)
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

// What is saved comes on top of what was spent here and is not in it: told since, and
// unsent.
func TestMergeAddsWhatIsNotInIt(t *testing.T) {
	const now = 1005 * second
	for name, d := range allAlgorithms(50, 1000*second) {
		donor, tab := New(Config{Record: true}), New(Config{Record: true})
		l, m := define(t, donor, name, d), define(t, tab, name, d)
		donor.Take(l, 7, now, 10) // 4 of it ours, told before
		tab.Take(m, 7, now, 4+3)
		var more []Row
		tab.Drain(false, func(_ *Limit, _ uint64, r Row) { r.N -= 4; more = append(more, r) })
		tab.Take(m, 7, now, 2)
		merge := func() {
			donor.Cut(now, 0, math.MaxUint64, discardDelta, func(_ *Limit, s *Saved) { tab.Merge(m, now, Other{Saved: s, As: l.Def(), More: more}) })
		}
		for range 2 {
			merge()
			if got, want := tab.Peek(m, 7, now, 0).Remaining, int64(50-10-3-2); got != want {
				t.Errorf("%s: got %d left, want %d", name, got, want)
			}
		}
		all, _, _ := flushDeltas(tab, false)
		if len(all) != 1 || all[0].n != 2 {
			t.Errorf("%s: got %v unsent, want 2 events", name, all)
		}
		checkInvariants(t, tab)
	}
}

// A donor may have other definitions: what is used stays used.
func TestMergeAcrossDefinitions(t *testing.T) {
	const now = 1005 * second
	for from, d := range allAlgorithms(50, 1000*second) {
		for to, e := range allAlgorithms(40, 990*second) {
			donor, tab := New(Config{}), New(Config{})
			l, m := define(t, donor, "a", d), define(t, tab, "a", e)
			donor.Take(l, 7, now, 10)
			donor.Cut(now, 0, math.MaxUint64, discardDelta, func(_ *Limit, s *Saved) { tab.Merge(m, now, Other{Saved: s, As: l.Def()}) })
			if got := tab.Peek(m, 7, now, 0).Remaining; got < 29 || got > 31 {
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
	tab := New(Config{Record: true})
	l := define(t, tab, "a", allAlgorithms(50, 1000*second)["log"])
	mark := tab.Mark(l, now)
	tab.Take(l, 7, now, 3)
	tab.Drain(false, discardDelta)
	tab.Refund(l, 7, now+1, 3, mark)
	tab.Sweep(now+2, 1<<16, nil)
	told := int64(0)
	tab.Cut(now+3, 0, math.MaxUint64, func(_ *Limit, _ uint64, r Row) { told += r.N }, func(*Limit, *Saved) { t.Error("there is an entry") })
	tab.Drain(false, func(_ *Limit, _ uint64, r Row) { t.Errorf("%+v was told later", r) })
	if told != -3 {
		t.Errorf("got %d told, want -3", told)
	}
	checkInvariants(t, tab)
}

// Keys finds every key of a range once, including idle ones.
func TestKeys(t *testing.T) {
	for _, most := range []int{1000, 200_000} { // one shard, and many
		tab := New(Config{Record: true, MaxKeys: most})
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
			t.Fatalf("got %d keys, want many", len(want))
		}
		for id, n := range want {
			if n != 0 {
				t.Errorf("key %x of %v was found %d times", id.hash, id.l.Def().Kind, 1-n)
			}
		}
	}
}

// A key that another node has nothing of becomes what was spent here and that has not
// heard of, if all else here is known to be in what it has.
func TestMergeOfNothing(t *testing.T) {
	const now = 1005 * second
	for name, d := range allAlgorithms(50, 1000*second) {
		tab := New(Config{Record: true})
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
			o.More = []Row{{3, f.From, f.To - f.From}}
		}
		for range 2 {
			tab.Merge(l, now, o)
			if got := tab.Peek(l, 7, now, 0).Remaining; got != 45 {
				t.Errorf("%s: got %d left, want 45: 3 told and 2 unsent", name, got)
			}
		}
		tab.Merge(l, now, Other{Saved: o.Saved, As: o.As, Exact: true})
		if got := tab.Peek(l, 7, now, 0).Remaining; got != 48 {
			t.Errorf("%s: got %d left, want 48: 2 unsent", name, got)
		}
		tab.Merge(l, now, Other{Saved: tab.Nothing(l, 8, now).Saved, As: l.Def(), Exact: true})
		if got := tab.Stats().Keys; got != 1 {
			t.Errorf("%s: got %d keys, want no entry of one that has nothing", name, got)
		}
		checkInvariants(t, tab)
	}
	tab := New(Config{})
	u := learn(t, tab, 9, Def{})
	tab.Charge(u, 7, now, Row{5, now, 0}, 0)
	o := tab.Nothing(u, 7, now)
	o.Exact = true
	tab.Merge(u, now, o)
	learn(t, tab, 9, tokenBucket(50, 1000*second, 50))
	if got := tab.Peek(u, 7, now, 0).Remaining; got != 50 {
		t.Errorf("got %d left of a limit learned later, want 50", got)
	}
}

// Of two counts the one that is more stands, each with what the other alone has and is known
// to be its.
func TestMergeAddsWhatIsLackedHere(t *testing.T) {
	const now = 1005 * second
	for name, d := range allAlgorithms(50, 1000*second) {
		for _, here := range []int64{20, 5} {
			donor, tab := New(Config{}), New(Config{})
			l, m := define(t, donor, name, d), define(t, tab, name, d)
			donor.Take(l, 7, now, 6+8) // 8 of it held
			tab.Take(m, 7, now, here)
			lack := []Row{{N: 8, Start: now}}
			if d.Kind == Window {
				f := m.current.Load().frameAt(tab.Wall(now))
				lack = []Row{{8, f.From, f.To - f.From}}
			}
			donor.Cut(now, 0, math.MaxUint64, discardDelta, func(_ *Limit, s *Saved) {
				tab.Merge(m, now, Other{Saved: s, As: l.Def(), Lack: lack})
			})
			if got, want := tab.Peek(m, 7, now, 0).Remaining, 50-max(here, 6)-8; got != want {
				t.Errorf("%s: got %d left with %d here, want %d", name, got, here, want)
			}
		}
	}
}
