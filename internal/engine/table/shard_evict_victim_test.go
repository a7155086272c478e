package table

import (
	"slices"
	"testing"

	"github.com/stint-go/stint/bucket"
)

// In these tests, a scan is a flood of one-off keys, which each make one request. A customer is a
// key whose usage must survive the scan. The lighter of two keys is the one with less usage.

// tablePair is a table that serves takes, and a peer that receives its deltas.
type tablePair struct {
	tables [2]*Table
	now    int64
	sent   int64 // events flushed so far
}

// newTablePair returns two tables of 500 keys that both have the given limits.
func newTablePair(t *testing.T, defs map[string]Def) *tablePair {
	s := &tablePair{}
	for i := range s.tables {
		s.tables[i] = New(Config{MaxKeys: 500, Record: keepDeltas})
		for name, d := range defs {
			define(t, s.tables[i], name, d)
		}
	}
	return s
}

// take takes n events of the keys [from, to) under each limit, and flushes after every 50.
func (s *tablePair) take(from, to int, n int64, limits ...string) {
	tab, peer := s.tables[0], s.tables[1]
	for key := from; key < to; key++ {
		s.now += 1000
		for _, name := range limits {
			tab.Take(tab.Lookup(ID(name)), keyHash(key), s.now, n)
		}
		if key%50 == 49 || key == to-1 {
			tab.Drain(allDeltas, func(l *Limit, hash uint64, r Row) {
				s.sent += r.N
				peer.Charge(peer.Lookup(l.ID()), hash, s.now, r, bucket.Never)
			})
		}
	}
}

// wantUsage checks that each key in [from, to) has used want events, in both tables.
func (s *tablePair) wantUsage(t *testing.T, from, to int, want int64, limit string) {
	t.Helper()
	for i, tab := range s.tables {
		if lost := countLost(tab, tab.Lookup(ID(limit)), from, to, s.now, want); lost > 0 {
			t.Errorf("table %d lost the usage of %d of %d customers under %s, want none lost", i, lost, to-from, limit)
		}
		checkInvariants(t, tab)
	}
}

// countLost returns the number of keys in [from, to) whose usage differs from want.
func countLost(tab *Table, l *Limit, from, to int, now, want int64) (lost int) {
	for key := from; key < to; key++ {
		if used, _ := tab.Used(l, keyHash(key), now); used != want {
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
		"a large plan":                 {base: 1000, plan: 100_000, used: 5, cost: 1, customers: 100},
		"one paid request":             {base: 1000, plan: 100_000, used: 1, cost: 1, customers: 100},
		"mostly customers":             {base: 1000, used: 2, cost: 1, customers: 400},
		"costly one-off callers":       {base: 1000, plan: 100_000, used: 4, cost: 3, customers: 100},
		"one-off callers at the limit": {base: 1, plan: 1000, used: 5, cost: 1, customers: 100},
	} {
		for kind, d := range allAlgorithms(c.base, 24*hour) {
			t.Run(name+"/"+kind, func(t *testing.T) {
				s := newTablePair(t, map[string]Def{"quota": d})
				plan := allAlgorithms(max(c.plan, 1), 24*hour)[kind]
				for key := 0; key < c.customers && c.plan > 0; key++ {
					for _, tab := range s.tables {
						tab.SetOverride(tab.Lookup(ID("quota")), keyHash(key), 0, plan, bucket.Never)
					}
				}
				s.take(0, c.customers, c.used, "quota")
				s.take(1000, 2000, c.cost, "quota")
				s.wantUsage(t, 0, c.customers, c.used, "quota")
			})
		}
	}
}

// The shorter limit has a small part of the table, which one-off callers fill between two flushes.
func TestScanOfSeveralLimitsKeepsCustomers(t *testing.T) {
	for kind, d := range allAlgorithms(100, hour) {
		t.Run(kind, func(t *testing.T) {
			s := newTablePair(t, map[string]Def{"user": d, "quota": fixed(1000, 24*hour)})
			s.take(1000, 2000, 1, "user", "quota")
			s.take(0, 40, 5, "user", "quota")
			s.take(2000, 3000, 1, "user", "quota")
			s.wantUsage(t, 0, 40, 5, "user")
			s.wantUsage(t, 0, 40, 5, "quota")
			if got := s.tables[0].Stats().Overflowed; got != 0 || s.sent != 4400 {
				t.Errorf("%d takes overflowed and %d events were sent, want 0 and 4400", got, s.sent)
			}
		})
	}
}

// A customer's first request looks like a one-off caller's, and must last until the second.
func TestScanEvictsOlderKeysFirst(t *testing.T) {
	for kind, d := range allAlgorithms(1000, 24*hour) {
		t.Run(kind, func(t *testing.T) {
			s := newTablePair(t, map[string]Def{"quota": d})
			s.take(1000, 2000, 1, "quota")
			s.take(0, 40, 1, "quota")
			s.take(2000, 2060, 1, "quota")
			s.wantUsage(t, 0, 40, 1, "quota")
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
			hashes = append(hashes, keyHash(key))
			isCustomer[keyHash(key)] = key < customers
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
			t.Errorf("one-off callers under %s: lost %d of %d customers: %+v, want none lost or overflowed", oneOffLimit, lost, customers, got)
		}
		checkInvariants(t, tab)
	}
}

// Logs count twice, also if they replace lighter entries. Those of a state file all stay.
func TestMaxWeight(t *testing.T) {
	for loaded, want := range map[int]int{0: 200, 200: 200, 290: 300} {
		tab := New(Config{MaxKeys: 400, MaxWeight: 400})
		logs, buckets := define(t, tab, "logs", slidingLog(10, hour)), define(t, tab, "buckets", tokenBucket(10, second, 10))
		take := func(l *Limit, from, to int, now int64) {
			for key := from; key < to; key++ {
				tab.Take(l, keyHash(key), now, 1)
			}
		}
		if raised := tab.Load(func() { take(logs, 0, loaded, 0) }); tab.Stats().Keys != loaded || raised != (loaded > 200) {
			t.Errorf("loaded %d: %+v, raised %v, want all keys, and raised only above 200", loaded, tab.Stats(), raised)
		}
		take(buckets, 0, 400, 0)
		take(logs, 1000, 2000, second)
		if got := tab.Stats(); got.Keys != want || got.Overflowed != 0 {
			t.Errorf("loaded %d: got %+v, want %d keys", loaded, got, want)
		}
		checkInvariants(t, tab)
	}
}

// The lightest candidate is evicted. In a tie, clean goes before unsent, and unsent before
// exhausted. If the lightest must stay, none is evicted.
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
	tab, l := fullTable(t, 7, false, 5, tokenBucket(1, hour, 10))
	tab.Reset(l, 1, 0)
	tab.SetOverride(l, 1, 0, tokenBucket(1, hour, 1), bucket.Never)
	tab.Take(l, 1, 0, 1)
	tab.Take(l, 100, 0, 1)
	if tab.Stats().Overflowed != 0 || tab.Peek(l, 1, 0, 1).OK {
		t.Errorf("the new key overflowed, or the plan was evicted: %+v", tab.Stats())
	}
}

// Victims are ordered by usage, then those without an override first, then the oldest first.
func TestOrderOfVictims(t *testing.T) {
	order := []victim{
		idleVictim(0),
		{used: 1, recency: 5},
		{used: 1, recency: 6},
		{used: 1, overridden: true, recency: 1},
		{used: 1, overridden: true, recency: 2},
		{used: 2},
		noVictim,
	}
	for i, a := range order {
		if a.oneOff() != (i < 3) {
			t.Errorf("%+v: oneOff is %v, want %v", a, a.oneOff(), i < 3)
		}
		for j, b := range order {
			got := a
			if got.consider(b); got != order[min(i, j)] {
				t.Errorf("%+v or %+v: got %+v, want %+v", a, b, got, order[min(i, j)])
			}
		}
	}
}

// A new key takes another limit's idle entry, which loses nothing, before one of its own limit.
func TestIdleEntryOfAnyLimitGoesFirst(t *testing.T) {
	for kind, d := range allAlgorithms(10, second) {
		tab := New(Config{MaxKeys: 7})
		l, other := define(t, tab, "x", slowRate), define(t, tab, "other", d)
		ownUsage := int64(5)
		if d.Kind == Bucket { // only buckets are tested for idleness once a one-off key is at hand
			ownUsage = 1
		}
		takeKeys(tab, l, 0, 6, ownUsage)
		takeKeys(tab, other, 6, 7, 1)
		tab.Take(l, 100, 10*second, 1)
		if countKeys(l) != 7 || tab.Stats().Evicted != 0 || other.Displaced() != 0 {
			t.Errorf("%s: %d keys, displaced at %d: %+v, want 7 keys and no eviction", kind, countKeys(l), other.Displaced(), tab.Stats())
		}
		checkInvariants(t, tab)
	}
}

// The keys would be idle under the old rate, but are exhausted under the new one.
func TestEvictionFollowsARedefinition(t *testing.T) {
	for name, c := range map[string]struct {
		clock func() int64
		now   int64
	}{
		"dated":   {func() int64 { return 0 }, 100 * second},
		"undated": {nil, 0},
	} {
		tab := New(Config{MaxKeys: 7, Now: c.clock})
		l := define(t, tab, "x", tokenBucket(1, second, 10))
		takeKeys(tab, l, 0, 7, 10)
		define(t, tab, "x", tokenBucket(1, hour, 10))
		tab.Take(l, 100, c.now, 1)
		if lost := countLost(tab, l, 0, 7, c.now, 10); lost > 0 || tab.Stats().Overflowed != 1 {
			t.Errorf("%s: lost %d keys: %+v, want none lost and 1 overflowed", name, lost, tab.Stats())
		}
	}
}

func TestUndefinedLimitYieldsAnEntry(t *testing.T) {
	tab := New(Config{MaxKeys: 7})
	undefined := learn(t, tab, 5, Def{})
	for key := range 7 {
		charge(tab, undefined, keyHash(key), 0, 5, 0, 0)
	}
	tab.Take(define(t, tab, "x", slowRate), 100, 0, 1)
	if got := countKeys(undefined); got != 6 {
		t.Errorf("%d keys are left, want 6", got)
	}
}

// The lightest key has an unsent event. Peers receive it once, also if the key has since become idle.
func TestEvictedKeyIsStillReplicated(t *testing.T) {
	for kind, d := range allAlgorithms(10, hour) {
		for _, now := range []int64{second, 3 * hour} {
			tab := New(Config{MaxKeys: 7, Record: keepDeltas})
			l := define(t, tab, kind, d)
			tab.Take(l, 100, 0, 1)
			mark := tab.Mark(l, now)
			mark.N = 5
			for key := range 6 {
				tab.Charge(l, keyHash(key), now, mark, 0)
			}
			tab.Charge(l, 200, now, mark, 0)
			sent, _, _ := flushDeltas(tab, allDeltas)
			if !slices.Equal(sent, []delta{{limit: l, hash: 100, n: 1, start: 0}}) || tab.Stats().Evicted != 1 || l.Displaced() != now {
				t.Errorf("%s at %d: sent %v, displaced at %d: %+v, want 1 event of key 100, and 1 eviction now", kind, now, sent, l.Displaced(), tab.Stats())
			}
			if lost := countLost(tab, l, 0, 6, now, 5); lost > 0 {
				t.Errorf("%s at %d: lost %d heavier keys, want none", kind, now, lost)
			}
			checkInvariants(t, tab)
		}
	}
}

// Evicted deltas wait in memory for the next flush, so only a bounded number of unsent keys can go.
func TestEvictionsStopWhenDeltasPileUp(t *testing.T) {
	tab := New(Config{MaxKeys: 7, Record: keepDeltas})
	l := define(t, tab, "x", slowRate)
	takeKeys(tab, l, 0, 3, 5)
	flushDeltas(tab, allDeltas)
	takeKeys(tab, l, 10, 30, 1)
	if got := tab.Stats(); got.Evicted > 4 || got.Evicted == 0 || countLost(tab, l, 0, 3, 0, 5) > 0 {
		t.Errorf("got %+v, want a few evictions, and none of a customer", got)
	}
	evicted := tab.Stats().Evicted
	tab.Charge(l, keyHash(0), 0, Row{N: -4}, 0) // now as light as the unsent keys
	takeKeys(tab, l, 30, 31, 1)
	if got := tab.Stats().Evicted - evicted; got != 1 {
		t.Errorf("evicted %d keys, want the one that has nothing unsent", got)
	}
}

func TestSearchForAVictimPassesExhaustedKeys(t *testing.T) {
	const size = 4 * maxSample
	for light := range 8 {
		tab := New(Config{MaxKeys: size})
		l := define(t, tab, "x", tokenBucket(1, hour, 10))
		takeKeys(tab, l, light, light+1, 5)
		takeKeys(tab, l, 10, 9+size, 10)
		takeKeys(tab, l, 9, 10, 1)
		if used, _ := tab.Used(l, keyHash(light), 0); used != 0 || tab.Stats().Overflowed != 0 {
			t.Errorf("key %d has %d used: %+v, want it evicted and none overflowed", light, used, tab.Stats())
		}
	}
}

func TestSearchForAVictimIsBounded(t *testing.T) {
	for name, c := range map[string]struct {
		record bool
		used   int64
		most   int // groups
	}{
		"one-off keys": {record: false, used: 1, most: oneOffSample},
		"customers":    {record: false, used: 5, most: maxSample / 3},
		"unsent keys":  {record: true, used: 5, most: maxSample / 3},
	} {
		tab := New(Config{MaxKeys: 1000, Record: c.record})
		l, s := define(t, tab, "x", slowRate), tab.shard(0)
		takeKeys(tab, l, 0, 1001, c.used)
		if got := int(s.hand); got == 0 || got > c.most {
			t.Errorf("%s: searched %d of %d groups, want 1 to %d", name, got, len(s.groups), c.most)
		}
	}
}

func TestOverflowEntryIsNoVictim(t *testing.T) {
	tab, l := fullTable(t, 7, false, 10, tokenBucket(1, hour, 10))
	takeKeys(tab, l, 100, 103, 1)
	if got := tab.Stats(); got.Evicted != 0 || got.Overflowed != 3 {
		t.Errorf("got %+v, want 3 overflowed", got)
	}
}

// A limit that exceeds its share loses even exhausted keys that have overrides.
func TestExcessYieldsExhaustedPlans(t *testing.T) {
	tab := New(Config{MaxKeys: 20})
	l := define(t, tab, "x", fastRate)
	for key := range 20 {
		tab.SetOverride(l, keyHash(key), 0, tokenBucket(1, second, 1), bucket.Never)
	}
	takeKeys(tab, l, 0, 20, 1)
	takeKeys(tab, define(t, tab, "quota", slowRate), 0, 1, 1)
	if got := countKeys(l); got != 19 {
		t.Errorf("%d keys are left, want 19", got)
	}
}

// The limit is below its minimum share, but the largest limit has only exhausted keys.
func TestOwnKeyGoesIfNoLimitCanYield(t *testing.T) {
	tab := New(Config{MaxKeys: 100})
	quota, l := define(t, tab, "quota", slowRate), define(t, tab, "x", fastRate)
	takeKeys(tab, quota, 0, 99, 100)
	takeKeys(tab, l, 0, 2, 1)
	if got := tab.Stats(); got.Evicted != 1 || got.Overflowed != 0 || countKeys(quota) != 99 {
		t.Errorf("got %+v, and %d keys of the quota, want 1 evicted, none overflowed and 99 keys", got, countKeys(quota))
	}
}

// fourShards is a table of four shards, in which a test chooses the shard of each key.
type fourShards struct {
	*Table
	l *Limit
}

// newFourShards returns an empty table whose limit l has a burst of 10.
func newFourShards(t *testing.T) fourShards {
	tab := New(Config{MaxKeys: 4 * keysPerShard})
	return fourShards{tab, define(t, tab, "x", tokenBucket(1, second, 10))}
}

// inShard returns a hash for key that falls into the given one of four shards.
func inShard(shard, key int) uint64 { return uint64(shard)<<62 | keyHash(key)>>2 }

// fill takes n events at time 0 of the keys [from, to) of a shard.
func (s fourShards) fill(l *Limit, shard, from, to int, n int64) {
	for key := from; key < to; key++ {
		s.Take(l, inShard(shard, key), 0, n)
	}
}

// sizes returns the number of entries in each shard.
func (s fourShards) sizes() (sizes [4]int32) {
	for i := range sizes {
		sizes[i] = s.shards[i].used
	}
	return sizes
}

func TestRebalanceShrinksLargeShardsInTurn(t *testing.T) {
	s := newFourShards(t)
	s.fill(s.l, 0, 0, 996, 1)
	s.fill(s.l, 1, 0, 1800, 1)
	s.fill(s.l, 2, 0, 1300, 1)
	groups := len(s.shards[1].groups)
	s.fill(s.l, 3, 0, 1000, 1) // it stops gaining entries at 7/8 of the average
	if got, want := s.sizes(), [4]int32{996, 1024, 1180, 896}; got != want {
		t.Errorf("the shards have %v entries, want %v", got, want)
	}
	if len(s.shards[1].groups) >= groups {
		t.Errorf("shard 1 has %d groups after losing entries, want fewer than %d", len(s.shards[1].groups), groups)
	}
	checkInvariants(t, s.Table)
}

// Shard 3 ("here") has one key and needs another entry. Shards 0 and 1 ("there") have all others.
func TestRebalanceEvictsTheLighterKey(t *testing.T) {
	for name, c := range map[string]struct {
		own, others   int64 // events
		now, nowThere int64
		gains         bool
		evicted       int64
	}{
		"lighter there":   {own: 5, others: 3, gains: true, evicted: 1},
		"lighter here":    {own: 2, others: 3, evicted: 1},
		"exhausted there": {own: 5, others: 10, evicted: 1},
		"all exhausted":   {own: 10, others: 10},
		"all idle":        {own: 1, others: 1, now: 20 * second},
		"idle there":      {own: 2, others: 3, nowThere: 20 * second, gains: true},
	} {
		s := newFourShards(t)
		s.fill(s.l, 0, 0, 2048, c.others)
		s.fill(s.l, 1, 0, 2047, c.others)
		s.fill(s.l, 3, 0, 1, c.own)
		s.Peek(s.l, inShard(0, 0), c.nowThere, 0)
		s.Take(s.l, inShard(3, 1), c.now, 1)
		if gains := s.sizes()[0] < 2048; gains != c.gains || s.Stats().Evicted != c.evicted {
			t.Errorf("%s: the shards have %v entries and %+v, want gains = %v and %d evicted", name, s.sizes(), s.Stats(), c.gains, c.evicted)
		}
		checkInvariants(t, s.Table)
	}
}

func TestRebalanceSparesCustomersOfOtherLimits(t *testing.T) {
	for otherUsed, want := range map[int64]int{1: 3947, 2: 3948} {
		s := newFourShards(t)
		other := define(t, s.Table, "other", tokenBucket(1, second, 10))
		s.fill(other, 0, 0, 1900, otherUsed)
		s.fill(s.l, 0, 0, 147, 3)
		s.fill(other, 1, 0, 2048, otherUsed)
		s.fill(s.l, 3, 0, 2, 4)
		if got := countKeys(other); got != want || s.sizes()[3] != 2 {
			t.Errorf("%d used: the other limit has %d keys, want %d; shards %v", otherUsed, got, want, s.sizes())
		}
	}
}

func TestRebalanceDropsTheVictimsCachedDenial(t *testing.T) {
	s := newFourShards(t)
	s.fill(s.l, 0, 0, 1, 1)
	s.fill(s.l, 0, 1, 2048, 10)
	s.fill(s.l, 1, 0, 2048, 10)
	for range 2 * denyStreak {
		s.fill(s.l, 0, 0, 1, 10)
	}
	s.fill(s.l, 3, 0, 1, 1)
	if got := s.Take(s.l, inShard(0, 0), 0, 10); !got.OK {
		t.Errorf("the evicted key: got %+v, want OK", got)
	}
}
