package table

import (
	"cmp"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/internal/testkit"
)

// No sequence of overrides, redefinitions, sweeps and snapshots loses usage or flushes it twice.
// Time barely moves, so a key's usage is the sum of its takes and remote deltas.
func TestOverridesPreserveUsage(t *testing.T) {
	const keys, per = 8, 1000 * hour
	defs := []Def{
		{Kind: Unlimited, Shared: true}, {Kind: Blocked, Shared: true},
		tokenBucket(500, per, 500), tokenBucket(1000, per, 900), fixed(600, per), sliding(700, 2*per), slidingLog(800, per),
	}
	for seed := range testkit.Seeds(t, 200) {
		rnd, now := rand.New(rand.NewPCG(seed, 1)), second
		tab := New(Config{Record: keepDeltas, MaxKeys: 100, Now: func() int64 { return now }})
		l := learn(t, tab, ID("x"), Def{})
		var used, unsent, until [keys]int64 // by key; until is when the override expires
		var overrides [keys]Def
		flush := func(_ *Limit, hash uint64, r Row) { unsent[hash] -= r.N }
		for step := range 200 {
			now += 1000
			k, d := rnd.Uint64N(keys), defs[rnd.IntN(len(defs))]
			active := *l.Def()
			if until[k] > now {
				active = overrides[k]
			}
			switch op := rnd.IntN(20); {
			case op < 5: // an override, which may already have expired
				overrides[k], until[k] = d, now+rnd.Int64N(50_000)-5000
				tab.SetOverride(l, k, now, d, until[k])
			case op < 12: // a take
				r, wantOK := tab.Take(l, k, now, 1), active.Kind == Unlimited
				if active.Kind.Stateful() {
					if used[k]++; l.Def().Shared {
						unsent[k]++
					}
					if wantOK = true; r.Remaining != newVersion(active, 0, false).capacity-used[k] {
						t.Fatalf("seed %d step %d: got %+v under %+v, want the capacity less %d remaining", seed, step, r, active, used[k])
					}
				}
				if r.OK != wantOK {
					t.Fatalf("seed %d step %d: %+v under kind %d, want OK = %v", seed, step, r, active.Kind, wantOK)
				}
			case op < 16: // a remote delta
				if base := l.Def().Kind; active.Kind.Stateful() || base != Unlimited && base != Blocked {
					tab.Charge(l, k, now, Row{N: 2, Start: now}, bucket.Never)
					used[k] += 2
				}
			case op == 16: // a new base definition
				if l.Defined() || d.Kind.Stateful() { // otherwise the waiting deltas are dropped
					define(t, tab, "x", d)
				}
			case op == 17:
				tab.Sweep(now, 1, nil)
			default: // a snapshot, merged into an empty table
				other := New(Config{MaxKeys: 100})
				m := define(t, other, "x", defs[2])
				tab.Cut(now, 0, math.MaxUint64, flush, func(_ *Limit, s *Saved) {
					other.Merge(m, now, Other{Saved: s, As: cmp.Or(s.Def, l.Def())})
				})
				if got, _ := other.Used(m, k, now); got != used[k] && (active.Kind.Stateful() || l.Def().Kind.Stateful()) {
					t.Fatalf("seed %d step %d: the snapshot has %d used, want %d", seed, step, got, used[k])
				}
			}
		}
		if tab.Drain(allDeltas, flush); unsent != [keys]int64{} {
			t.Fatalf("seed %d: unsent events by key after a flush: got %v, want none", seed, unsent)
		}
		checkInvariants(t, tab)
	}
}

// A key returns to the base rate as of its override's expiry, even if the table notices that later.
func TestOverrideExpiresOnTime(t *testing.T) {
	for _, sweep := range []bool{false, true} {
		tab := New(Config{MaxKeys: 100})
		l := define(t, tab, "x", tokenBucket(1, hour, 100))
		tab.SetOverride(l, 1, 0, tokenBucket(1, second, 50), 10*second)
		tab.Take(l, 1, 0, 50)
		if sweep {
			tab.Sweep(hour, 1, nil)
		}
		if used, _ := tab.Used(l, 1, hour); used != 40 {
			t.Errorf("sweep %v: %d used, want the 40 that had not refilled at expiry", sweep, used)
		}
		if got := l.Trace(1, 0, 2*hour+10*second, 3).Regained; got != 9 {
			t.Errorf("sweep %v: regained %d, want 10 + 2 - 3", sweep, got)
		}
	}
}

func TestOverrideInvalidatesDenyCache(t *testing.T) {
	tab := New(Config{MaxKeys: 100})
	l := define(t, tab, "x", tokenBucket(1, hour, 1))
	for burst := int64(2); burst < 5; burst++ {
		allowed := 0
		for range 3 * denyStreak {
			if tab.Take(l, 1, 0, 1).OK {
				allowed++
			}
		}
		if allowed != 1 {
			t.Fatalf("%d allowed after the burst rose to %d, want 1", allowed, burst-1)
		}
		tab.SetOverride(l, 1, 0, tokenBucket(1, hour, burst), bucket.Never)
	}
}

// A key with an override gets its own budget even if the table is full of exhausted keys.
func TestOverrideInFullTable(t *testing.T) {
	tab := New(Config{MaxKeys: 1})
	l := define(t, tab, "x", tokenBucket(100, hour, 100))
	tab.Take(l, 1, 0, 100)
	tab.SetOverride(l, 2, 0, tokenBucket(5, hour, 5), bucket.Never)
	if !tab.Take(l, 2, 0, 5).OK || tab.Take(l, 2, 0, 1).OK {
		t.Error("the key did not get exactly its own 5 events")
	}
	checkInvariants(t, tab)
}

func TestBanOutranksOverride(t *testing.T) {
	tab := New(Config{MaxKeys: 100})
	l := define(t, tab, "x", Def{Kind: Blocked})
	tab.SetOverride(l, 1, 0, Def{Kind: Unlimited}, bucket.Never)
	if err := tab.Ban(l, 1, 0, second); err != nil {
		t.Fatal(err)
	}
	for _, now := range []int64{0, second} {
		got := [3]bool{tab.Take(l, 1, now, 1).OK, tab.Peek(l, 1, now, 1).OK, tab.TakeAll([]Ask{{Limit: l, Hash: 1, N: 1}}, now, make([]Result, 1))}
		if ok := now > 0; got != [3]bool{ok, ok, ok} {
			t.Errorf("at %d: Take, Peek and TakeAll report %v, want all %v", now, got, ok)
		}
	}
}

// Overrides with equal rates share one pooled definition, which is freed with the last of them.
func TestManyOverridesAreFreed(t *testing.T) {
	keys := testkit.Size(20_000, 200_000, 1_000_000)
	tab := New(Config{MaxKeys: keys})
	l, rates := define(t, tab, "x", tokenBucket(1, hour, 1)), keys/10
	burst := func(i int) int64 { return int64(2 + i%rates) }
	for i := range keys {
		tab.SetOverride(l, keyHash(i), 0, tokenBucket(burst(i), hour, burst(i)), hour)
	}
	if n, each := tab.pool.len(), tab.Bytes()/int64(keys); n != rates || each > 85 {
		t.Errorf("%d definitions and %d bytes per override, want %d and at most 85", n, each, rates)
	}
	if got, _ := l.MaxCapacity(0); got != float64(rates+1) {
		t.Errorf("largest burst %v, want %d", got, rates+1)
	}
	if n := testing.AllocsPerRun(100, func() { tab.Take(l, keyHash(99), 0, 1) }); n != 0 {
		t.Errorf("a take allocates %v times, want 0", n)
	}
	for i := range keys {
		if got := l.DefFor(keyHash(i), 0).Bucket.Burst(); got != burst(i) {
			t.Fatalf("key %d has burst %d, want %d", i, got, burst(i))
		}
		if i%2 == 0 {
			tab.RemoveOverride(l, keyHash(i), 0)
		}
	}
	if n := tab.pool.len(); n != rates/2 {
		t.Errorf("%d definitions after removing half, want %d", n, rates/2)
	}
	for range 10 {
		tab.Sweep(2*hour, len(tab.shards), nil)
	}
	if l.HasOverrides() || tab.pool.len() > 0 {
		t.Errorf("%d overrides and %d definitions outlive their expiry", l.overrides.Load(), tab.pool.len())
	}
}

func TestWrongOverrideHintsAreIgnored(t *testing.T) {
	tab := New(Config{MaxKeys: 100})
	x, y := define(t, tab, "x", tokenBucket(1, hour, 1)), define(t, tab, "y", tokenBucket(1, hour, 1))
	set := func(l *Limit, key int, burst int64, hint *Pooled) *Pooled {
		return tab.SetPooledOverride(l, keyHash(key), 0, tokenBucket(burst, hour, burst), hour, hint)
	}
	hint := set(x, 1, 5, nil)
	if set(x, 2, 5, hint) != hint || hint.refs != 2 {
		t.Error("equal overrides do not share a definition")
	}
	if set(y, 3, 5, hint) == hint || set(x, 4, 6, hint) == hint {
		t.Error("used the definition of another limit or rate")
	}
	tab.RemoveOverride(x, keyHash(1), 0)
	tab.RemoveOverride(x, keyHash(2), 0)
	if set(x, 1, 5, hint) != set(x, 2, 5, nil) {
		t.Error("used a definition that had left the pool")
	}
}
