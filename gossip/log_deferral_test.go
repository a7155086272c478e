package gossip

import (
	"slices"
	"testing"
)

// A peer applies one batch for every two flushes of the same keys. Its lag is that of the send
// window, because the flushes behind the window coalesce.
func TestRepeatedKeysCoalesceForSlowPeer(t *testing.T) {
	const window, perBatch = 4, 10 * ms
	w, a, b := newPair(t, func(c *Config) { c.Window = window })
	var queue []packet
	for range 40 {
		for range 2 {
			w.advanceClock(perBatch / 2)
			a.append(typicalEntries(minDeferred, w.now))
			a.tick()
		}
		queue = append(queue, w.intercept(sentBy(a, kindBatch))...)
		w.deliver(queue[0])
		queue = queue[1:]
		w.deliverAll(w.interceptAll())
	}
	if got, want := b.Links(w.now)[0].LagMax, int64((window+2)*perBatch); got > want {
		t.Errorf("worst lag %d ms, want at most %d ms", got/ms, want/ms)
	}
}

// A log that fits in MaxBytes once it is merged costs no peer its cursor.
func TestFullLogMergesBeforeShedding(t *testing.T) {
	const keys, flushes = 12 * minDeferred, 5
	w, a, b := newPair(t, func(c *Config) { c.MaxBytes = 64 * keys })
	a.closeStream(b)
	for range flushes {
		w.advanceClock(100 * ms)
		for rest := typicalEntries(keys, w.now); len(rest) > 0; rest = rest[minDeferred:] {
			a.append(rest[:minDeferred])
		}
	}
	a.openStream(b)
	if w.runFor(100 * ms); b.Lost() != 0 || !a.Quiet() {
		t.Errorf("lost %d log records, want all delivered", b.Lost())
	}
}

// Holds that are folded next to packed usage of the same key reach a returning peer once, either
// as a delta or as a record.
func TestHoldsFoldBesidePackedSegments(t *testing.T) {
	const holds, cost, perFlush = 2 * foldAfter, 7, 8
	for _, keys := range []int{minPacked, minDeferred} {
		w, a, b := newPair(t, func(c *Config) { c.KeepSettled = 1 })
		a.closeStream(b)
		w.advanceClock(5000 * ms)
		entries := typicalEntries(2*keys, w.now)
		want := map[windowKey]int64{keyOf(entries[0]): holds * cost}
		for i := range holds {
			if i%perFlush == 0 {
				half := entries[i/perFlush%2*keys:][:keys]
				a.append(half)
				for _, e := range half {
					want[keyOf(e)] += e.N
				}
			}
			h := a.newHold(uint64(i+1)<<SerialShift, 60_000*ms)
			h.Limit, h.Hash = entries[0].Limit, entries[0].Hash
			a.put(h)
			h.Open, h.N = false, cost
			a.put(h)
		}
		w.advanceClock(1000 * ms)
		if folded := len(a.Retire(w.now)); folded != holds-foldAfter-1 {
			t.Fatalf("%d keys: folded %d holds, want %d", keys, folded, holds-foldAfter-1)
		}
		deliver := func(from, to *node) { // without the harness's audit, which does not know about folding
			from.Tick(w.now)
			out := from.Output()
			for _, c := range out.Charges {
				want[keyOf(c.Entry)] -= c.N
			}
			for _, f := range out.Frames {
				if err := to.Receive(w.now, from.id, f.Bytes()); err != nil {
					t.Fatal(err)
				}
			}
		}
		a.Open(w.now, b.id)
		for range 20 {
			w.advanceClock(10 * ms)
			deliver(a, b)
			deliver(b, a)
		}
		for _, r := range b.Records(RecordHold) {
			want[bucketKey(r.Limit, r.Hash)] -= r.N
		}
		if missing := w.dropZeroAndExpired(want); len(missing) > 0 {
			t.Errorf("%d keys: events sent minus events received: %v", keys, missing)
		}
	}
}

// Merging all retained segments in one step would block the node for about a second.
func TestLatePeerDoesNotUnpackRetainedLog(t *testing.T) {
	const keys = 4 * minDeferred
	w, a, _ := newPair(t)
	a.inGrace, a.logComplete = true, true
	for entries := range slices.Chunk(typicalEntries(keys, w.now), minDeferred) {
		a.append(entries)
		w.runFor(2 * mergeDelay)
	}
	_, before := a.Size()
	late := w.addNode("late")
	connect(a, late)
	w.runFor(100 * ms)
	if _, after := a.Size(); after != before || len(late.deltas) != keys {
		t.Errorf("the log has %d bytes and the peer applied %d deltas, want %d and %d", after, len(late.deltas), before, keys)
	}
}
