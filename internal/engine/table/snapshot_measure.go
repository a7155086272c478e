package table

import (
	"math/bits"

	"github.com/stint-go/stint/internal/saturate"
	"github.com/stint-go/stint/window"
)

// This file reduces each key's usage to one number. Nodes compare sums of those numbers to find out
// whether their tables differ, without sending the keys.

// MeasureSteps is the difference between two results of [Table.Measure] that equals the tolerance.
const MeasureSteps = 16

// Measure calls emit for each key in [first, last] that has replicated usage, with its definition
// and a number that stands for that usage. It leaves out unsent deltas and overflow entries. emit
// runs with a shard locked.
//
// The number is only for comparing copies of a key. It is 0 for an idle key, as for an absent one. Correct
// copies of a window have equal numbers, and those of a bucket or log are close; see [MeasureSteps].
// Nodes exchange sums of these numbers, so the formulas are part of the protocol.
func (t *Table) Measure(now int64, first, last uint64, tol Tolerance, emit func(l *Limit, d *Def, hash uint64, value uint32)) {
	for index := t.shardIndex(first); index <= t.shardIndex(last); index++ {
		s := &t.shards[index]
		s.mu.Lock()
		now = s.advance(now)
		for at := range s.groups {
			for m := s.groups[at].occupied(); m != 0; m &= m - 1 {
				i := at*groupCells + bits.TrailingZeros8(m)
				e := &s.entries[i]
				l := t.limit(e.limit)
				if e.hash < first || e.hash > last || e.hash == l.overflow {
					continue
				}
				if v := t.usageVersionLocked(s, l, e.hash, now); v.Shared && v.Kind.Stateful() {
					t.refreshLocked(s, i, l, v, now)
					emit(l, &v.Def, e.hash, t.measureEntry(s, e, v, now, tol))
				}
			}
		}
		s.mu.Unlock()
	}
}

// measureEntry returns the number that [Table.Measure] emits for e.
func (t *Table) measureEntry(s *shard, e *entry, v *version, now int64, tol Tolerance) uint32 {
	step := max(tol.under(v)/MeasureSteps, 1) // ns
	switch v.Kind {
	case Bucket:
		return uint32(s.flushedRefillTime(e, v, now) / step)
	case Window:
		return t.flushedCountsHash(e, v, now)
	}
	return uint32(int64(s.flushedLogTime(e, v, now) / float64(step)))
}

// flushedRefillTime returns the nanoseconds until a bucket would be full without its unsent delta.
func (s *shard) flushedRefillTime(e *entry, v *version, now int64) int64 {
	fullAt := s.fullAtWithoutYield(e, v)
	if e.unsent.N != 0 {
		fullAt = v.Bucket.RunFrom(-e.unsent.N, fullAt).M
	}
	return max(saturate.Sub(fullAt, now), 0)
}

// flushedCountsHash returns a hash of a window's counts without their unsent deltas. It depends on the
// key, so that one event too many on one key and one too few on another do not cancel out in a sum.
func (t *Table) flushedCountsHash(e *entry, v *version, now int64) uint32 {
	w := *e.window()
	for i, n := range w.unsent {
		w.state.Counts[i] -= n
	}
	counts := t.activeCounts(w, v, now)
	// All three multipliers are odd, so that no product turns a count into 0.
	mixed := uint64(counts[0])*goldenRatio + uint64(counts[1])*0xbf58476d1ce4e5b9
	return uint32(mixed * (e.hash | 1) >> 32)
}

// flushedLogTime returns nanoseconds that grow with both the number and the recency of a log's flushed
// events. For 2 of 10 events that each count for 30 s more, that is 6 s + 30 s.
func (s *shard) flushedLogTime(e *entry, v *version, now int64) float64 {
	weight, events := logWeight(s.events(e), v, now)
	unsentWeight, unsent := logWeight(window.Log{{At: e.log().last, N: e.log().unsent}}, v, now)
	weight -= unsentWeight
	events -= unsent
	perCapacity := weight / float64(v.capacity) // follows the number of events
	perEvent := weight / max(events, 1)         // follows their age, even if they are few
	return perCapacity + perEvent
}
