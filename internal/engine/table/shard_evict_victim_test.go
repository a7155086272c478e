package table

import (
	"slices"
	"testing"

	"github.com/stint-go/stint/bucket"
)

// scanned is a table that serves takes, and a peer that receives its deltas.
type scanned struct {
	tables [2]*Table
	now    int64
	sent   int64
}

func newScanned(t *testing.T, defs map[string]Def) *scanned {
	s := &scanned{}
	for i := range s.tables {
		s.tables[i] = New(Config{MaxKeys: 500, Record: true})
		for name, d := range defs {
			define(t, s.tables[i], name, d)
		}
	}
	return s
}

// take takes n events of the keys [from, to) under each limit, and flushes after every 50.
func (s *scanned) take(from, to int, n int64, limits ...string) {
	tab, peer := s.tables[0], s.tables[1]
	for key := from; key < to; key++ {
		s.now += 1000
		for _, name := range limits {
			tab.Take(tab.Lookup(ID(name)), mix(key), s.now, n)
		}
		if key%50 == 49 || key == to-1 {
			tab.Drain(false, func(l *Limit, hash uint64, r Row) {
				s.sent += r.N
				peer.Charge(peer.Lookup(l.ID()), hash, s.now, r, bucket.Never)
			})
		}
	}
}

func (s *scanned) expect(t *testing.T, from, to int, want int64, limit string) {
	t.Helper()
	for i, tab := range s.tables {
		if lost := countLost(tab, tab.Lookup(ID(limit)), from, to, s.now, want); lost > 0 {
			t.Errorf("table %d lost the usage of %d of %d customers under %s", i, lost, to-from, limit)
		}
		check(t, tab)
	}
}

func countLost(tab *Table, l *Limit, from, to int, now, want int64) (lost int) {
	for key := from; key < to; key++ {
		if used, _ := tab.Used(l, mix(key), now); used != want {
			lost++
		}
	}
	return lost
}

func TestScanKeepsCustomers(t *testing.T) {
	for name, c := range map[string]struct {
		base, plan, used, cost int64
		customers              int
	}{
		"a large plan":                 {1000, 100_000, 5, 1, 100},
		"one paid request":             {1000, 100_000, 1, 1, 100},
		"mostly customers":             {1000, 0, 2, 1, 400},
		"costly one-off callers":       {1000, 100_000, 4, 3, 100},
		"one-off callers at the limit": {1, 1000, 5, 1, 100},
	} {
		for kind, d := range kinds(c.base, 24*hour) {
			t.Run(name+"/"+kind, func(t *testing.T) {
				s := newScanned(t, map[string]Def{"quota": d})
				plan := kinds(max(c.plan, 1), 24*hour)[kind]
				for key := 0; key < c.customers && c.plan > 0; key++ {
					for _, tab := range s.tables {
						tab.SetOverride(tab.Lookup(ID("quota")), mix(key), 0, plan, bucket.Never)
					}
				}
				s.take(0, c.customers, c.used, "quota")
				s.take(1000, 2000, c.cost, "quota")
				s.expect(t, 0, c.customers, c.used, "quota")
			})
		}
	}
}

// The shorter limit has a small part of the table, which one-off callers fill between two flushes.
func TestScanOfSeveralLimitsKeepsCustomers(t *testing.T) {
	for kind, d := range kinds(100, hour) {
		t.Run(kind, func(t *testing.T) {
			s := newScanned(t, map[string]Def{"user": d, "quota": fixed(1000, 24*hour)})
			s.take(1000, 2000, 1, "user", "quota")
			s.take(0, 40, 5, "user", "quota")
			s.take(2000, 3000, 1, "user", "quota")
			s.expect(t, 0, 40, 5, "user")
			s.expect(t, 0, 40, 5, "quota")
			if got := s.tables[0].Stats().Overflowed; got != 0 || s.sent != 4400 {
				t.Errorf("%d takes overflowed and %d events were sent, want 0 and 4400", got, s.sent)
			}
		})
	}
}

// A customer's first request looks like a one-off caller's, and must last until the second.
func TestScanEvictsOlderKeysFirst(t *testing.T) {
	for kind, d := range kinds(1000, 24*hour) {
		t.Run(kind, func(t *testing.T) {
			s := newScanned(t, map[string]Def{"quota": d})
			s.take(1000, 2000, 1, "quota")
			s.take(0, 40, 1, "quota")
			s.take(2000, 2060, 1, "quota")
			s.expect(t, 0, 40, 1, "quota")
		})
	}
}

func TestSnapshotOfLargerTableKeepsCustomers(t *testing.T) {
	const maxKeys, customers = 2100, 400
	for _, oneOffLimit := range []string{"quota", "other"} {
		tab := New(Config{MaxKeys: maxKeys})
		quota, other := define(t, tab, "quota", fixed(1000, hour)), define(t, tab, oneOffLimit, fixed(1000, hour))
		var hashes []uint64
		isCustomer := map[uint64]bool{}
		for key := range 3 * maxKeys {
			hashes = append(hashes, mix(key))
			isCustomer[mix(key)] = key < customers
		}
		slices.Sort(hashes)
		for _, hash := range hashes {
			if isCustomer[hash] {
				tab.Restore(quota, 0, &Saved{Hash: hash, Counts: [3]int64{5}})
			} else {
				tab.Restore(other, 0, &Saved{Hash: hash, Counts: [3]int64{1}})
			}
		}
		if lost, got := countLost(tab, quota, 0, customers, 0, 5), tab.Stats(); lost > 0 || got.Overflowed > 0 {
			t.Errorf("one-off callers under %s: lost %d of %d customers: %+v", oneOffLimit, lost, customers, got)
		}
		check(t, tab)
	}
}

// Logs count twice, also if they replace lighter entries. Those of a state file all stay.
func TestMaxWeight(t *testing.T) {
	for loaded, want := range map[int]int{0: 200, 200: 200, 290: 300} {
		tab := New(Config{MaxKeys: 400, MaxWeight: 400})
		logs, buckets := define(t, tab, "logs", logging(10, hour)), define(t, tab, "buckets", def(10, second, 10))
		take := func(l *Limit, from, to int, now int64) {
			for key := from; key < to; key++ {
				tab.Take(l, mix(key), now, 1)
			}
		}
		if raised := tab.Load(func() { take(logs, 0, loaded, 0) }); tab.Stats().Keys != loaded || raised != (loaded > 200) {
			t.Errorf("loaded %d: %+v, raised %v", loaded, tab.Stats(), raised)
		}
		take(buckets, 0, 400, 0)
		take(logs, 1000, 2000, second)
		if got := tab.Stats(); got.Keys != want || got.Overflowed != 0 {
			t.Errorf("loaded %d: %+v, want %d keys", loaded, got, want)
		}
		check(t, tab)
	}
}

func TestChooseCandidate(t *testing.T) {
	const none, clean, unsent, exhausted = -1, 0, 1, 2
	for _, c := range []struct {
		used        [3]int64 // by class; 0 if it has no candidate
		keep, evict int      // the choice under each policy
	}{
		{[3]int64{0, 0, 0}, none, none},
		{[3]int64{5, 5, 5}, clean, clean},
		{[3]int64{5, 4, 4}, unsent, unsent},
		{[3]int64{0, 9, 0}, unsent, unsent},
		{[3]int64{5, 5, 4}, none, exhausted},
		{[3]int64{0, 0, 9}, none, exhausted},
	} {
		of := func(class int) victim {
			if c.used[class] == 0 {
				return noVictim
			}
			return victim{cell: class, used: c.used[class]}
		}
		sample := candidates{of(clean), of(unsent), of(exhausted)}
		if keep, evict := sample.choose(keepExhausted).cell, sample.choose(evictExhausted).cell; keep != c.keep || evict != c.evict {
			t.Errorf("%v: got %d and %d, want %d and %d", c.used, keep, evict, c.keep, c.evict)
		}
	}
}

func TestExhaustedPlanDoesNotStopEvictions(t *testing.T) {
	tab, l := fullTable(t, 7, false, 5, def(1, hour, 10))
	tab.Reset(l, 1, 0)
	tab.SetOverride(l, 1, 0, def(1, hour, 1), bucket.Never)
	tab.Take(l, 1, 0, 1)
	tab.Take(l, 100, 0, 1)
	if tab.Stats().Overflowed != 0 || tab.Peek(l, 1, 0, 1).OK {
		t.Errorf("the new key overflowed, or the plan was evicted: %+v", tab.Stats())
	}
}
