package gossip

import (
	"slices"
	"testing"
)

// A Record is the replicated state of one hold or ban, not a log record.

// What happens to a received ban depends on whether its version is a time (timed), whether it is too old to
// accept (outlived), and what the register and the archive have.
func TestBanFactsStep(t *testing.T) {
	for _, c := range []struct {
		facts banFacts
		want  banStep
	}{
		{banFacts{}, banMerge},
		{banFacts{archivedNewer: true}, banMerge},
		{banFacts{registered: true, registeredTimed: true}, banMerge},
		{banFacts{outlived: true}, banIgnore},
		{banFacts{timed: true}, banMerge},
		{banFacts{timed: true, registered: true}, banMergeLives},
		{banFacts{timed: true, registered: true, outlived: true}, banIgnore},
		{banFacts{timed: true, registered: true, registeredTimed: true, outlived: true}, banMergeLives},
		{banFacts{timed: true, outlived: true}, banRemember},
		{banFacts{timed: true, outlived: true, archivedNewer: true}, banRemember},
		{banFacts{timed: true, archivedNewer: true}, banCorrect},
	} {
		if got := c.facts.step(); got != c.want {
			t.Errorf("%+v: step %d, want %d", c.facts, got, c.want)
		}
	}
}

const (
	banWall = 1 << 60        // a cluster time
	banNow  = 3_600_000 * ms // a ban that ended at 0 is outlived by then
)

// The removal of a ban wins over the older ban in either order of arrival, even long afterwards. A node that
// gets the ban last logs the removal again, if its register has capacity.
func TestMergeBan(t *testing.T) {
	removal := Record{Kind: RecordBan, Version: banWall + 1}
	long := Record{Kind: RecordBan, Version: banWall, Open: true, Until: 2 * banNow}
	other := long
	other.Hash = 1
	type result struct {
		registered, archived uint64 // versions
		logged, dropped      uint64
	}
	for name, c := range map[string]struct {
		first  []Record // received at 0
		second Record   // received at banNow
		want   result
	}{
		"an old removal is remembered": {nil, removal, result{archived: removal.Version}},
		"an old removal lifts a ban":   {[]Record{long}, removal, result{registered: removal.Version}},
		"a lifted ban is corrected":    {[]Record{removal}, long, result{registered: removal.Version, logged: 1}},
		"the register is full":         {[]Record{removal, other}, long, result{archived: removal.Version, dropped: 1}},
	} {
		g := New(Config{Incarnation: 1, MaxRecords: 2, Memory: func() int64 { return 0 }})
		for _, r := range c.first {
			g.Restore(0, r)
		}
		g.cfg.MaxRecords = 1
		g.Restore(banNow, c.second)
		got := result{logged: g.log.head, dropped: g.RecordsDropped()}
		if r := g.register.get(long.Key()); r != nil {
			got.registered = r.Version
			if r.Life() != long.Until {
				t.Errorf("%s: life %d, want that of the long ban", name, r.Life())
			}
		}
		if r := g.register.archive.bans[long.Key()]; r != nil {
			got.archived = r.Version
		}
		if got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestRemovalOfUnknownBanIsOnlyArchived(t *testing.T) {
	g := New(Config{Incarnation: 1, MaxRecords: 10})
	first, second := Record{Kind: RecordBan, Hash: 1}, Record{Kind: RecordBan, Hash: 2}
	if !g.PutBan(0, banWall, first) || !g.PutBan(0, banWall, second) || g.log.head != 1 || g.register.archive.bans[second.Key()] == nil {
		t.Fatalf("logged %d removals, want the first logged and the second archived", g.log.head)
	}
	second.Open = true
	g.PutBan(0, banWall-5, second)
	if r, _ := g.Record(second.Key()); r.Version != banWall+1 || g.log.head != 2 {
		t.Errorf("got %+v, want it logged with a version above the archived one", r)
	}
}

// An automatic ban gets a version below that of any operator's ban, unless it replaces one. At the bound on
// automatic bans, a new key is refused but a known one can be renewed.
func TestAutomaticBans(t *testing.T) {
	g := New(Config{Incarnation: 1, MaxRecords: 4})
	ban := func(hash uint64) Record { return Record{Kind: RecordBan, Hash: hash, Open: true, Until: banNow} }
	g.PutBan(0, banWall, ban(2))
	for _, c := range []struct {
		hash, version uint64 // version is 0 if the ban is refused
		onlyAutomatic bool
	}{
		{hash: 1, version: MinTimedVersion + banWall>>16, onlyAutomatic: true},
		{hash: 2, version: banWall + 1, onlyAutomatic: false},
		{hash: 3, version: 0, onlyAutomatic: false},
		{hash: 1, version: MinTimedVersion + banWall>>16 + 1, onlyAutomatic: true},
	} {
		r := ban(c.hash)
		accepted := g.PutAutomaticBan(0, banWall, r)
		r, _ = g.Record(r.Key())
		if accepted != (c.version != 0) || r.Version != c.version || r.onlyAutomatic() != c.onlyAutomatic {
			t.Errorf("want %+v; got accepted %t, stored %+v", c, accepted, r)
		}
	}
}

func TestNextStartCarriesArchivedRemoval(t *testing.T) {
	g := New(Config{Incarnation: 1, MaxRecords: 10, MaxFrame: 1 << 16})
	for hash := range uint64(2) { // the second is only archived
		g.PutBan(0, banWall, Record{Kind: RecordBan, Hash: hash})
		if got := len(g.currentStart(0).parts[0].records); got != int(hash)+1 {
			t.Errorf("START has %d removals, want %d", got, hash+1)
		}
	}
}

// withBanArchive returns a node that remembers three ended bans.
func withBanArchive() *Ledger {
	return New(Config{Incarnation: 1, MaxRecords: 30, MaxMemory: 2 * banNow, Memory: func() int64 { return 0 }})
}

// banHashes returns the keys of all bans, including archived ones.
func banHashes(g *Ledger) (hashes []uint64) {
	for _, r := range g.Records(RecordBan) {
		hashes = append(hashes, r.Hash)
	}
	return hashes
}

func TestArchiveForgetsTheBansThatEndedFirst(t *testing.T) {
	g := withBanArchive()
	g.PutBan(banNow, banWall, Record{Kind: RecordBan, Hash: 9, Open: true, Until: 9 * banNow})
	for _, step := range []struct {
		name          string
		hash, version uint64
		ended         int64
		want          []uint64
	}{
		{name: "first", hash: 1, version: banWall, ended: 1, want: []uint64{1, 9}},
		{name: "second", hash: 2, version: banWall, ended: 2, want: []uint64{1, 2, 9}},
		{name: "newer version of the first", hash: 1, version: banWall + 1, ended: 5, want: []uint64{1, 2, 9}},
		{name: "older version of the first", hash: 1, version: banWall - 1, want: []uint64{1, 2, 9}},
		{name: "third", hash: 3, version: banWall, ended: 3, want: []uint64{1, 2, 3, 9}},
		{name: "one too many", hash: 4, version: banWall, ended: 4, want: []uint64{1, 3, 4, 9}},
	} {
		g.Restore(banNow, Record{Kind: RecordBan, Hash: step.hash, Version: step.version, Until: step.ended, Label: "key"})
		if got := banHashes(g); !slices.Equal(got, step.want) {
			t.Fatalf("%s: got %v, want %v", step.name, got, step.want)
		}
	}
	if first := g.Records(RecordBan)[0]; first.Version != banWall+1 || first.Label != "" {
		t.Errorf("got %+v, want the newest version without its label", first)
	}
	if !g.Restore(banNow, Record{Kind: RecordBan, Hash: 3, Version: banWall + 1, Open: true, Until: 9 * banNow}) {
		t.Error("a ban that is newer than the archived one was refused")
	}
	g.expireRecords(2*banNow + 5)
	if got := banHashes(g); !slices.Equal(got, []uint64{1, 3, 9}) {
		t.Errorf("got %v after MaxMemory, want 1, 3 and 9", got)
	}
}

func TestOldRemovalIsKeptAfterARestart(t *testing.T) {
	g := withBanArchive()
	g.Recall(0, Record{Kind: RecordBan, Version: banWall, Until: -3 * banNow}, -3*banNow)
	g.expireRecords(g.cfg.PartitionMemory)
	kept := len(banHashes(g))
	g.expireRecords(g.cfg.PartitionMemory + 1)
	if left := len(banHashes(g)); kept != 1 || left != 0 {
		t.Errorf("%d bans until PartitionMemory and %d afterwards, want 1 and 0", kept, left)
	}
}

func TestOnlyOperatorsBansAreArchived(t *testing.T) {
	g := withBanArchive()
	g.PutAutomaticBan(0, banWall, Record{Kind: RecordBan, Open: true})
	g.Restore(0, Record{Kind: RecordHold, Version: maxVersion})
	g.expireRecords(banNow)
	if got := g.Records(RecordBan); len(got) != 0 {
		t.Errorf("archived %+v, want nothing", got)
	}
	if g.PutBan(banNow, banWall, numberedHold(1)) {
		t.Error("PutBan accepted a hold")
	}
}

func TestRemovalLiftsABanInACrowdedRegister(t *testing.T) {
	g, ban := New(Config{Incarnation: 1, MaxRecords: 10}), Record{Kind: RecordBan, Open: true, Until: banNow}
	g.PutBan(0, banWall, ban)
	g.PutBan(0, banWall, Record{Kind: RecordBan})
	if r, _ := g.Record(ban.Key()); r.Open || g.Head() != 2 {
		t.Errorf("got %+v and %d log records, want the removal stored and logged", r, g.Head())
	}
}

func TestOldRemovalDoesNotLiftACounterBan(t *testing.T) {
	g, ban := withBanArchive(), Record{Kind: RecordBan, Open: true, Until: 2 * banNow}
	g.Put(banNow, ban)
	g.Restore(banNow, Record{Kind: RecordBan, Version: banWall})
	if r, _ := g.Record(ban.Key()); !r.Open {
		t.Errorf("got %+v, want the ban", r)
	}
}

// An automatic ban counts towards its bound even if it replaces an operator's ban, and stops counting once it
// has expired.
func TestAutomaticBansAtTheirBound(t *testing.T) {
	g := New(Config{Incarnation: 1, MaxRecords: 2})
	manual := Record{Kind: RecordBan, Hash: 1, Open: true, Until: 2 * banNow}
	g.PutBan(0, banWall, manual)
	g.PutAutomaticBan(0, banWall, Record{Kind: RecordBan, Open: true})
	if g.PutAutomaticBan(0, banWall, manual) {
		t.Error("replacing an operator's ban exceeded the bound")
	}
	if !g.PutAutomaticBan(banNow, banWall, manual) {
		t.Error("an expired ban still counts towards the bound")
	}
}
