package table

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stint-go/stint/internal/testkit"
)

// Drain flushes the allowed takes of a shared limit once, as one delta per key.
func TestDrain(t *testing.T) {
	tab := New(Config{Record: true})
	l := define(t, tab, "x", tokenBucket(1, second, 100))
	local := define(t, tab, "local", Def{Kind: Bucket, Bucket: l.Def().Bucket})
	tab.Take(l, 7, 3*second, 1)
	tab.Take(l, 8, 4*second, 1)
	tab.Take(l, 8, 4*second, 100) // denied
	tab.Take(local, 9, 4*second, 1)
	tab.Take(l, 7, 5*second, 2)
	all, since, emitted := flushDeltas(tab, false)
	want := []delta{{l, 7, 3, 4 * second}, {l, 8, 1, 4 * second}} // 7 was full again at 4 s
	if !emitted || since != math.MaxInt64 || len(all) != 2 || all[0] != want[0] && all[1] != want[0] || all[0] != want[1] && all[1] != want[1] {
		t.Errorf("flushed %v, since %d, emitted %v, want %v", all, since, emitted, want)
	}
	checkInvariants(t, tab)
	if all, since, emitted := flushDeltas(tab, false); emitted || since != math.MaxInt64 || len(all) > 0 {
		t.Errorf("the second flush: %v, since %d, emitted %v, want nothing", all, since, emitted)
	}
	tab.Take(l, 7, 200*second, 1)
	if all, _, _ := flushDeltas(tab, false); len(all) != 1 || all[0] != (delta{l, 7, 1, 200 * second}) {
		t.Errorf("then %v, want 1 event from 200 s", all)
	}
}

func TestNothingIsFlushedWithoutRecord(t *testing.T) {
	tab := New(Config{})
	l := define(t, tab, "x", tokenBucket(1, second, 100))
	tab.Take(l, 7, 0, 50)
	if all, _, emitted := flushDeltas(tab, false); emitted {
		t.Errorf("flushed %v, want nothing", all)
	}
}

// With N nodes, a key is urgent if |unsent| ≥ max(1, remaining/2N). Under this limit, a single
// unsent event is not urgent while one remains for each other node.
func TestUrgency(t *testing.T) {
	for _, c := range []struct {
		nodes         int
		taken, charge int64
		urgent        bool
	}{
		{1, 32, 0, false}, // 32 < 68/2
		{1, 33, 0, true},  // 33 ≥ 67/2
		{5, 8, 0, false},  // 8 < 92/10
		{5, 9, 0, true},   // 9 ≥ 91/10
		{5, 2, 69, true},  // 2 ≥ 29/10
		{5, 2, 68, false}, // 2 < 30/10
		{5, 1, 95, false}, // one is left for each other node
		{5, 1, 96, true},
		{1000, 1, 0, true},
		{math.MaxInt, 1, 0, true},
		{-1, 32, 0, false},
		{3, 1, 500, true}, // in debt
		{3, 0, 100, false},
	} {
		pokes := 0
		tab := New(Config{Record: true, Poke: func() { pokes++ }})
		tab.SetNodes(c.nodes)
		l := define(t, tab, "x", tokenBucket(100, 60*second, 100))
		const at = second / 10 // no event refills by 2*at
		tab.Take(l, 7, at, c.taken)
		charge(tab, l, 7, 2*at, c.charge, 2*at, hour)
		all, since, emitted := flushDeltas(tab, true)
		if emitted != c.urgent || (pokes == 1) != c.urgent || pokes > 1 {
			t.Errorf("%+v: urgent %v, %d pokes, want %v, and 1 poke only if urgent", c, emitted, pokes, c.urgent)
		}
		if emitted && (len(all) != 1 || all[0].n != c.taken || since != at && since != 2*at) {
			t.Errorf("%+v: flushed %v since %d, want one delta of %d since %d or %d", c, all, since, c.taken, at, 2*at)
		}
		checkInvariants(t, tab)
	}
}

// Only the first entry that becomes urgent after a flush calls Config.Poke.
func TestPokesOncePerDrain(t *testing.T) {
	pokes := 0
	tab := New(Config{Record: true, Poke: func() { pokes++ }})
	l := define(t, tab, "x", tokenBucket(1, hour, 10))
	for i := range uint64(10) {
		tab.Take(l, i<<40|i, int64(100+i), 9)
		tab.Take(l, i<<40|i, int64(100+i), 1)
	}
	if pokes != 1 {
		t.Errorf("%d pokes of ten urgent entries, want 1", pokes)
	}
	tab.Take(l, 1<<63, 90, 1) // not urgent
	all, since, _ := flushDeltas(tab, true)
	if len(all) != 10 || since != 100 {
		t.Errorf("flushed %d entries since %d, want 10 since 100", len(all), since)
	}
	tab.Take(l, 1<<63, 300, 6)
	if pokes != 2 {
		t.Errorf("%d pokes after the flush, want 2", pokes)
	}
	tab.Take(l, 1<<62, 400, 9)
	all, since, _ = flushDeltas(tab, false)
	if len(all) != 2 || since != 300 {
		t.Errorf("flushed %v since %d, want two entries since 300", all, since)
	}
	checkInvariants(t, tab)
}

// A key's flushed deltas add up to its allowed takes, through urgent and full flushes, growth,
// sweeps and evictions.
func TestDrainIsWhatWasTaken(t *testing.T) {
	for seed := range testkit.Seeds(t, 4) {
		rnd := rand.New(rand.NewPCG(seed, 5))
		tab := New(Config{Record: true, MaxKeys: 3000})
		tab.SetNodes(3)
		limits := []*Limit{define(t, tab, "a", tokenBucket(10, second, 20)), define(t, tab, "b", tokenBucket(7, hour, 50))}
		type id struct {
			l    *Limit
			hash uint64
		}
		taken, flushed := map[id]int64{}, map[id]int64{}
		now := int64(0)
		emit := func(l *Limit, hash uint64, r Row) {
			n, start := r.N, r.Start
			if n <= 0 || start > now+1 { // times are rounded up
				t.Fatalf("seed %d: emitted %d events from %d at %d, want a positive count that is not in the future", seed, n, start, now)
			}
			flushed[id{l, hash}] += n
		}
		for range 20_000 {
			now += rnd.Int64N(second / 100)
			k := id{limits[rnd.IntN(2)], 0}
			k.hash = k.l.Hash(string(rune(rnd.ExpFloat64() * 2000)))
			n := rnd.Int64N(4)
			before := tab.Stats().Overflowed
			ok := tab.Take(k.l, k.hash, now, n).OK
			if tab.Stats().Overflowed != before {
				k.hash = k.l.overflow
			}
			if ok && n > 0 {
				taken[k] += n
			}
			switch rnd.IntN(400) {
			case 0:
				tab.Drain(false, emit)
			case 1, 2, 3:
				tab.Drain(true, emit)
			case 4:
				tab.Sweep(now, 3, nil)
			case 5:
				tab.SetNodes(1 + rnd.IntN(5))
			case 6:
				checkInvariants(t, tab)
			}
		}
		tab.Drain(false, emit)
		for k, n := range taken {
			if flushed[k] != n {
				t.Errorf("seed %d: key %#x: flushed %d events, want the %d taken", seed, k.hash, flushed[k], n)
			}
		}
		if len(flushed) != len(taken) {
			t.Errorf("seed %d: flushed %d keys, want %d", seed, len(flushed), len(taken))
		}
		checkInvariants(t, tab)
	}
}

// The rule of TestUrgency holds for every algorithm, and after remote deltas, holds and refunds. "8
// of 92/10" means 8 unsent events, 92 remaining, and 2N = 10.
func TestUrgencyOfOtherKinds(t *testing.T) {
	for name, d := range allAlgorithms(100, 60*second) {
		tab := New(Config{Record: true})
		tab.SetNodes(5)
		l := define(t, tab, name, d)
		wantUrgent := func(what string, want bool) {
			t.Helper()
			if _, _, got := flushDeltas(tab, true); got != want {
				t.Errorf("%s, %s: urgent %v, want %v", name, what, got, want)
			}
			checkInvariants(t, tab)
		}
		mark := tab.Mark(l, second)
		tab.Take(l, 7, second, 8)
		wantUrgent("8 of 92/10", false)
		tab.Charge(l, 7, second, Row{60, second, 0}, hour)
		wantUrgent("8 of 32/10", true)
		tab.Take(l, 7, second, 1)
		wantUrgent("1 of 31/10", false)
		tab.Hold(l, 7, second, 25)
		wantUrgent("1, with 6 left for 4 other nodes", false)
		tab.Hold(l, 7, second, 3)
		wantUrgent("1, with 3 left", true)
		tab.Take(l, 7, second, 1)
		wantUrgent("1, with 2 left", true)
		tab.Refund(l, 7, second, 10, mark)
		if name != "log" { // a log's refunds wait for the next full flush
			wantUrgent("-10 of 12/10", true)
		}
		if got := flushByKey(tab); name == "log" && len(got) != 1 || name != "log" && len(got) != 0 {
			t.Errorf("%s: then flushed %v, want one key for a log, and none otherwise", name, got)
		}
	}
}
