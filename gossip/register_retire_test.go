package gossip

import "testing"

const settledAt = 10_000 * ms

// withSettledHolds returns node 1 with n settled holds in its log, none of them acknowledged by node 2.
func withSettledHolds(n uint64) *Ledger {
	g := New(Config{Incarnation: 1, KeepSettled: 1, Compose: addUp})
	g.Up(1, 2, "")
	for serial := range n {
		g.Put(settledAt, numberedHold(serial))
	}
	return g
}

func numberedHold(serial uint64) Record {
	return Record{Kind: RecordHold, Limit: 1, Hash: 5, Maker: 1, ID: serial << SerialShift, N: 7}
}

func TestRetireQueues(t *testing.T) {
	const (
		calm = settledAt + 500*ms // Timeout/3 later
		old  = settledAt + 2*600_000*ms
		long = foldAfter + 1 // one hold stays recent, and the undelivered queue is full
	)
	leaves := func(g *Ledger) { g.handleGoodbye(2); g.compactLog() }
	reachable := func(g *Ledger) { g.links[0].activeAt = settledAt - g.cfg.Keepalive - g.cfg.Timeout }
	each := func(change func(*Record)) func(*Ledger) {
		return func(g *Ledger) {
			for _, h := range g.register.known {
				change(h.record)
			}
		}
	}
	type result struct{ retired, recent, undelivered, pinned, folded int }
	for name, c := range map[string]struct {
		holds  uint64
		now    int64
		change func(*Ledger)
		want   result
	}{
		"no peer":                {3, settledAt, leaves, result{retired: 2, recent: 1}},
		"may be replaced":        {3, calm - 1, nil, result{recent: 3}},
		"undelivered":            {3, calm, nil, result{recent: 1, undelivered: 2}},
		"crowded":                {3, settledAt, func(g *Ledger) { g.cfg.MaxRecords, g.links[0].retain = 2, true }, result{recent: 1, undelivered: 2}},
		"peer joins":             {3, calm, func(g *Ledger) { g.cfg.MaxRecords, g.links[0].retain = 3, true }, result{recent: 3}},
		"peer keeps holds":       {3, calm, func(g *Ledger) { g.sources[2] = &source{keepsHolds: true} }, result{recent: 3}},
		"ran recently":           {3, calm, func(g *Ledger) { g.register.ranAt = calm - retireInterval + 1 }, result{recent: 3}},
		"lacks its other half":   {3, calm, each(func(r *Record) { r.Version = maxVersion }), result{recent: 1}},
		"full queue":             {long, calm, nil, result{recent: 1, undelivered: foldAfter}},
		"folded":                 {long + 1, calm, nil, result{retired: 1, recent: 1, undelivered: foldAfter, folded: 7}},
		"relayed":                {long + 1, calm, each(func(r *Record) { r.Writer = 3 }), result{retired: 1, recent: 1, undelivered: foldAfter}},
		"sent":                   {long + 1, calm, func(g *Ledger) { g.links[0].sent = 1 }, result{recent: 1, undelivered: foldAfter, pinned: 1}},
		"peer was reachable":     {long + 1, calm, reachable, result{recent: 1, undelivered: foldAfter, pinned: 1}},
		"peer had fallen silent": {long + 1, calm, func(g *Ledger) { reachable(g); g.links[0].activeAt-- }, result{retired: 1, recent: 1, undelivered: foldAfter, folded: 7}},
		"pinned":                 {2 * long, old, func(g *Ledger) { reachable(g); g.Retire(calm) }, result{recent: 1, undelivered: foldAfter, pinned: long}},
		"pinned and old":         {2 * long, old + 1, func(g *Ledger) { reachable(g); g.Retire(calm) }, result{retired: 1, recent: 1, undelivered: foldAfter, pinned: foldAfter}},
		"delivered at last":      {long + 1, old, func(g *Ledger) { reachable(g); g.Retire(calm); leaves(g) }, result{retired: long, recent: 1}},
	} {
		g := withSettledHolds(c.holds)
		if c.change != nil {
			c.change(g)
		}
		keys, q := g.Retire(c.now), &g.register
		got := result{len(keys), len(q.recent), len(q.undelivered), len(q.pinned), 0}
		for _, s := range g.log.segments {
			s.each(func(e Entry) { got.folded += int(e.N) })
		}
		if got != c.want || len(q.known) != int(c.holds)-len(keys) {
			t.Errorf("%s: got %+v and %d records, want %+v", name, got, len(q.known), c.want)
		}
		if len(keys) > 0 && c.now <= old && !g.Retired(1, keys[0].ID) {
			t.Errorf("%s: the serial number is not remembered", name)
		}
	}
}

func TestHalvesAreRetiredTogether(t *testing.T) {
	g := New(Config{Incarnation: 1, KeepSettled: 1})
	hold := numberedHold(1)
	hold.Open = true
	g.Put(settledAt, hold)
	g.Settle(settledAt, numberedHold(1), Entry{N: 3})
	if keys := g.Retire(settledAt); len(keys) != 2 || len(g.Records(RecordHold)) != 0 {
		t.Errorf("retired %+v, want both records", keys)
	}
}

func TestRetireExpired(t *testing.T) {
	for name, c := range map[string]struct {
		ranges                     int
		adopted, open, slots, gone bool
		want                       bool
	}{
		"no ranges":            {},
		"settled":              {ranges: 1, want: true},
		"adopted ranges":       {ranges: 1, adopted: true, want: true},
		"open, few ranges":     {ranges: 1, open: true},
		"open, many ranges":    {ranges: 2, open: true, gone: true, want: true},
		"slots":                {ranges: 2, open: true, slots: true, want: true},
		"slots of gone writer": {ranges: 2, open: true, slots: true, gone: true},
		"released slots":       {ranges: 2, slots: true, gone: true, want: true},
	} {
		g, r := New(Config{Incarnation: 1, KeepSettled: 1}), numberedHold(1)
		r.Open, r.Writer = c.open, 2
		g.register.retired = make(serialSet, c.ranges)
		if c.adopted {
			g.extendRetired(0, &Chunk{}, nil)
		}
		if c.slots {
			r.Label = SlotsLabel(1)
		}
		if c.gone {
			g.sources[2] = &source{}
		}
		g.retireExpired(&r)
		if got := len(g.register.expired) == 1; got != c.want {
			t.Errorf("%s: retired: %t, want %t", name, got, c.want)
		}
	}
}

func TestAdoptedHoldsAreRetiredPerChunk(t *testing.T) {
	g, inCopied, inOther := New(Config{Incarnation: 1}), numberedHold(1), numberedHold(1)
	inOther.Hash = 1 << 63
	g.extendRetired(0, &Chunk{From: 0, To: 1, Exact: true}, serialSet{inCopied.serials()})
	g.Retire(g.cfg.PartitionMemory)
	if !g.alreadyCounted(&inCopied) || g.alreadyCounted(&inOther) {
		t.Error("the hold must count as retired in the copied chunk only")
	}
	g.Retire(g.cfg.PartitionMemory + retireInterval)
	if !g.alreadyCounted(&inOther) {
		t.Error("after PartitionMemory, the hold must count as retired everywhere")
	}
	if g.Restore(0, inOther) {
		t.Error("a retired hold was accepted")
	}
}
