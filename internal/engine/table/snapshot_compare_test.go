package table

import (
	"math"
	"testing"

	"github.com/stint-go/stint/window"
)

// logOf returns a log from pairs of a time in milliseconds and a number of events.
func logOf(pairs ...int64) (log window.Log) {
	for i := 0; i < len(pairs); i += 2 {
		log = append(log, window.Event{At: pairs[i] * 1e6, N: pairs[i+1]})
	}
	return log
}

func TestCompareCounts(t *testing.T) {
	for theirs, want := range map[[2]int64]Difference{
		{5, 5}: {},
		{6, 5}: {Higher: true, Events: 1, HigherSum: true},
		{5, 6}: {Higher: true, Events: 1, HigherSum: true},
		{4, 5}: {Lower: true, Events: 1},
		{5, 4}: {Lower: true, Events: 1},
		{7, 3}: {Higher: true, Lower: true, Events: 4, HigherSum: true},
		{3, 7}: {Higher: true, Lower: true, Events: 4},
		{7, 2}: {Higher: true, Lower: true, Events: 5},
	} {
		if got := compareCounts(theirs, [2]int64{5, 5}); got != want {
			t.Errorf("%v: got %+v, want %+v", theirs, got, want)
		}
	}
}

// The bucket refills one event a second, and has a burst of 10.
func TestCompareBuckets(t *testing.T) {
	d := def(1, second, 10)
	for _, c := range []struct {
		theirs, ours int64
		want         Difference
	}{
		{3, 0, Difference{Higher: true, Absent: true, Events: 3}},
		{6, 5, Difference{Events: 1}},
		{4, 5, Difference{Events: 1}},
		{3, 5, Difference{Lower: true, Events: 2}},
		{-5, 5, Difference{Lower: true, Events: 5}},
		{11, 10, Difference{Events: 1}},
		{12, 9, Difference{Higher: true, Events: 3}},
		{9, 12, Difference{Lower: true, Events: 3}},
		{10, 12, Difference{Lower: true, Events: 2, Exhausted: true}},
		{20, 10, Difference{Higher: true, Events: 10, Exhausted: true}},
		{21, 10, Difference{Higher: true, Events: 11}},
	} {
		k := newOneKey(t, d)
		k.charge(c.ours)
		other := Other{Saved: &Saved{Hash: 1, At: c.theirs * second}, As: &d}
		if got := k.tab.Compare(k.l, 0, other, Tolerance{Delay: second}); got != c.want {
			t.Errorf("%d against %d: got %+v, want %+v", c.theirs, c.ours, got, c.want)
		}
	}
}

func TestCompareAddsLocalDeltas(t *testing.T) {
	for name, d := range kinds(10, hour) {
		tab := New(Config{Record: true})
		l := define(t, tab, name, d)
		flushed := tab.Mark(l, 0)
		flushed.N = 3
		tab.Charge(l, 1, 0, flushed, hour)
		tab.Take(l, 1, 0, 2)
		other := tab.Nothing(l, 1, 0)
		if got := tab.Compare(l, 0, other, Tolerance{}); !got.Lower || got.Higher || math.Round(got.Events) != 3 {
			t.Errorf("%s: got %+v, want lower by 3", name, got)
		}
		other.More = []Row{flushed}
		if got := tab.Compare(l, 0, other, Tolerance{}); got != (Difference{}) {
			t.Errorf("%s: got %+v, want no difference", name, got)
		}
	}
}

func TestCompareWithoutUsageBase(t *testing.T) {
	k := newOneKey(t, blocking)
	for at, higher := range map[int64]bool{-second: false, second: true} {
		other := Other{Saved: &Saved{Hash: 1, At: at}, As: &slowRate}
		if got := k.tab.Compare(k.l, 0, other, Tolerance{}); got != (Difference{Higher: higher}) {
			t.Errorf("full at %d: got %+v", at, got)
		}
	}
}

func TestCompareLogs(t *testing.T) {
	v := newVersion(logging(2000, hour), 0, false)
	strict, lenient := Tolerance{Delay: second / 10}, Tolerance{Delay: second / 10, Age: 1}
	ours := logOf(0, 1000)
	for name, c := range map[string]struct {
		theirs        window.Log
		compacted     bool
		tol           Tolerance
		higher, lower bool
	}{
		"all at the tolerance":     {logOf(100, 1000), false, strict, false, false},
		"all later":                {logOf(101, 1000), false, lenient, true, false},
		"all earlier":              {logOf(-101, 1000), false, lenient, false, true},
		"drift":                    {logOf(900, 1000), false, Tolerance{Delay: second / 10, Age: hour}, false, false},
		"one later":                {logOf(0, 999, 99_000, 1), false, lenient, false, false},
		"one later, strict":        {logOf(0, 999, 99_000, 1), false, strict, true, false},
		"one earlier, strict":      {logOf(-99_000, 1, 0, 999), false, strict, false, true},
		"compacted":                {logOf(20_000, 1000), true, lenient, false, false},
		"compacted, strict":        {logOf(20_000, 1000), true, strict, true, false},
		"beyond compaction":        {logOf(30_000, 1000), true, lenient, true, false},
		"compacted, but one fewer": {logOf(0, 999), true, lenient, false, true},
	} {
		if got := compareLogs(v, c.theirs, ours, 100*second, c.compacted, c.tol); got.Higher != c.higher || got.Lower != c.lower {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestNewestShift(t *testing.T) {
	for name, c := range map[string]struct {
		a, b window.Log
		want int64 // ms
	}{
		"empty":             {nil, nil, 0},
		"split differently": {logOf(49, 1, 50, 4), logOf(48, 3, 50, 2), 0},
		"third pair":        {logOf(50, 3), logOf(20, 1, 50, 2), 30},
		"after three steps": {logOf(20, 1, 50, 4), logOf(48, 2, 49, 2, 50, 1), -28},
		"no partner":        {logOf(13, 1, 50, 1), logOf(50, 1), 3},
		"about to expire":   {logOf(12, 1, 50, 1), logOf(50, 1), 0},
		"expired":           {logOf(1, 1, 50, 1), logOf(9, 5, 50, 1), 0},
	} {
		got, reverse := newestShift(c.a, c.b, 10e6, 2e6), newestShift(c.b, c.a, 10e6, 2e6)
		if got != c.want*1e6 || reverse != -got {
			t.Errorf("%s: got %d and %d ns, want %d ms", name, got, reverse, c.want)
		}
	}
}

// The values are part of the protocol. Each key has 2 flushed events and an unsent one.
func TestMeasure(t *testing.T) {
	const windowHash = 0x3c6ef372 // the top of 2 × 0x9e3779b97f4a7c15
	for name, want := range map[string]uint32{"bucket": 10, "log": 108, "fixed": windowHash, "sliding": windowHash} {
		tab := New(Config{Record: true})
		l := define(t, tab, name, kinds(10, 100*second)[name])
		for hash := range uint64(3) {
			tab.Take(l, hash, 0, 2)
		}
		drain(tab, false)
		tab.Take(l, 1, 10*second, 1)
		var got []uint32
		tab.Measure(10*second, 1, 1, Tolerance{Delay: MeasureSteps * second}, func(_ *Limit, _ *Def, _ uint64, value uint32) {
			got = append(got, value)
		})
		if len(got) != 1 || got[0] != want {
			t.Errorf("%s: got %d, want %d", name, got, want)
		}
	}
}
