package table

import (
	"math"
	"testing"
)

// A yield is refill that this node leaves to its peers. Snapshots and comparisons do not count it
// as usage, because another node could never undo it.
func TestYieldStaysLocal(t *testing.T) {
	tab := New(Config{Record: keepDeltas, MaxKeys: 3000})
	l, hash := define(t, tab, "a", tokenBucket(100, second, 100)), keyHash(1)
	tab.Take(l, hash, 0, 100)
	tab.Watch(Key{l, hash}, 0, func(Contention) (int64, bool) { return second / 2, true })

	var at int64
	tab.Cut(0, 0, math.MaxUint64, func(*Limit, uint64, Row) {}, func(_ *Limit, s *Saved) { at = s.At })
	if at != second {
		t.Errorf("the snapshot is full at %d, want %d", at, second)
	}
	tab.Measure(0, 0, math.MaxUint64, Tolerance{Delay: second}, func(_ *Limit, _ *Def, _ uint64, value uint32) {
		if value != MeasureSteps {
			t.Errorf("Measure = %d, want %d", value, MeasureSteps)
		}
	})
	peer := Other{Saved: &Saved{Hash: hash, At: second}, As: l.Def()}
	if d := tab.Compare(l, 0, peer, Tolerance{}); d != (Difference{}) {
		t.Errorf("Compare with the same usage = %+v, want no difference", d)
	}
	tab.Merge(l, 0, peer)
	if used, _ := tab.Used(l, hash, 0); used != 100 {
		t.Errorf("%d used after a merge, want 100", used)
	}
}
