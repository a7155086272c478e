package table

import (
	"math"
	"slices"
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

// A window's current and previous counts are compared separately, here with 5 and 5. If the sums
// are equal, the current count decides HigherSum.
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

// A bucket is higher or lower only beyond the tolerance, here one event. It refills one event a
// second, and has a burst of 10.
func TestCompareBuckets(t *testing.T) {
	d := tokenBucket(1, second, 10)
	for _, c := range []struct {
		theirs, ours int64
		want         Difference
	}{
		{theirs: 3, ours: 0, want: Difference{Higher: true, Absent: true, Events: 3}},
		{theirs: 6, ours: 5, want: Difference{Events: 1}},
		{theirs: 4, ours: 5, want: Difference{Events: 1}},
		{theirs: 3, ours: 5, want: Difference{Lower: true, Events: 2}},
		{theirs: -5, ours: 5, want: Difference{Lower: true, Events: 5}},
		{theirs: 11, ours: 10, want: Difference{Events: 1}},
		{theirs: 12, ours: 9, want: Difference{Higher: true, Events: 3}},
		{theirs: 9, ours: 12, want: Difference{Lower: true, Events: 3}},
		{theirs: 10, ours: 12, want: Difference{Lower: true, Events: 2, Exhausted: true}},
		{theirs: 20, ours: 10, want: Difference{Higher: true, Events: 10, Exhausted: true}},
		{theirs: 21, ours: 10, want: Difference{Higher: true, Events: 11}},
	} {
		k := newOneKey(t, d)
		k.charge(c.ours)
		other := Other{Saved: &Saved{Hash: 1, At: c.theirs * second}, As: &d}
		if got := k.tab.Compare(k.l, 0, other, Tolerance{Delay: second}); got != c.want {
			t.Errorf("%d against %d: got %+v, want %+v", c.theirs, c.ours, got, c.want)
		}
	}
}

// Compare adds this node's unsent deltas and Other.More to the other node's state.
func TestCompareAddsLocalDeltas(t *testing.T) {
	for name, d := range allAlgorithms(10, hour) {
		tab := New(Config{Record: keepDeltas})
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

// A limit that has never had a rate reports only whether the other node has usage.
func TestCompareWithoutUsageBase(t *testing.T) {
	k := newOneKey(t, blocking)
	for at, higher := range map[int64]bool{-second: false, second: true} {
		other := Other{Saved: &Saved{Hash: 1, At: at}, As: &slowRate}
		if got := k.tab.Compare(k.l, 0, other, Tolerance{}); got != (Difference{Higher: higher}) {
			t.Errorf("full at %d: got %+v, want only Higher = %v", at, got, higher)
		}
	}
}

// Logs are compared by weight (see logWeight), and each event may be off by the tolerance. A tolerance
// with an Age also allows for drift, compaction and a single outlier.
func TestCompareLogs(t *testing.T) {
	v := newVersion(slidingLog(2000, hour), 0, false)
	strict, lenient := Tolerance{Delay: second / 10}, Tolerance{Delay: second / 10, Age: 1}
	ours := logOf(0, 1000)
	for name, c := range map[string]struct {
		theirs        window.Log
		compacted     bool
		tol           Tolerance
		higher, lower bool
	}{
		"all at the tolerance":     {theirs: logOf(100, 1000), tol: strict, higher: false, lower: false},
		"all later":                {theirs: logOf(101, 1000), tol: lenient, higher: true, lower: false},
		"all earlier":              {theirs: logOf(-101, 1000), tol: lenient, higher: false, lower: true},
		"drift":                    {theirs: logOf(900, 1000), tol: Tolerance{Delay: second / 10, Age: hour}, higher: false, lower: false},
		"one later":                {theirs: logOf(0, 999, 99_000, 1), tol: lenient, higher: false, lower: false},
		"one later, strict":        {theirs: logOf(0, 999, 99_000, 1), tol: strict, higher: true, lower: false},
		"one earlier, strict":      {theirs: logOf(-99_000, 1, 0, 999), tol: strict, higher: false, lower: true},
		"compacted":                {theirs: logOf(20_000, 1000), compacted: true, tol: lenient, higher: false, lower: false},
		"compacted, strict":        {theirs: logOf(20_000, 1000), compacted: true, tol: strict, higher: true, lower: false},
		"beyond compaction":        {theirs: logOf(30_000, 1000), compacted: true, tol: lenient, higher: true, lower: false},
		"compacted, but one fewer": {theirs: logOf(0, 999), compacted: true, tol: lenient, higher: false, lower: true},
		"compacted, but one more":  {theirs: logOf(0, 1001), compacted: true, tol: lenient, higher: true, lower: false},
		"later but fewer, strict":  {theirs: logOf(1000, 1), tol: strict, higher: false, lower: true},
	} {
		if got := compareLogs(v, c.theirs, ours, 100*second, c.compacted, c.tol); got.Higher != c.higher || got.Lower != c.lower {
			t.Errorf("%s: got %+v, want Higher %v and Lower %v", name, got, c.higher, c.lower)
		}
	}
}

// newestShift pairs the events of two logs from the newest on, and returns the first difference in
// time beyond the tolerance of 2 ms. Events up to 10 ms have expired.
func TestNewestShift(t *testing.T) {
	for name, c := range map[string]struct {
		a, b window.Log
		want int64 // ms
	}{
		"empty":             {a: nil, b: nil, want: 0},
		"split differently": {a: logOf(49, 1, 50, 4), b: logOf(48, 3, 50, 2), want: 0},
		"third pair":        {a: logOf(50, 3), b: logOf(20, 1, 50, 2), want: 30},
		"after three steps": {a: logOf(20, 1, 50, 4), b: logOf(48, 2, 49, 2, 50, 1), want: -28},
		"no partner":        {a: logOf(13, 1, 50, 1), b: logOf(50, 1), want: 3},
		"about to expire":   {a: logOf(12, 1, 50, 1), b: logOf(50, 1), want: 0},
		"expired":           {a: logOf(1, 1, 50, 1), b: logOf(9, 5, 50, 1), want: 0},
	} {
		got, reverse := newestShift(c.a, c.b, 10e6, 2e6), newestShift(c.b, c.a, 10e6, 2e6)
		if got != c.want*1e6 || reverse != -got {
			t.Errorf("%s: got %d and %d ns, want %d ms", name, got, reverse, c.want)
		}
	}
}

// Measure summarizes a key's flushed usage in one value, which is part of the protocol. Each key
// has 2 flushed events, and the measured key also has an unsent one.
func TestMeasure(t *testing.T) {
	const windowHash = 0x3c6ef372 // the top of 2 × 0x9e3779b97f4a7c15
	for name, want := range map[string]uint32{"bucket": 10, "log": 108, "fixed": windowHash, "sliding": windowHash} {
		tab := New(Config{Record: keepDeltas})
		l := define(t, tab, name, allAlgorithms(10, 100*second)[name])
		for hash := range uint64(3) {
			tab.Take(l, hash, 0, 2)
		}
		flushDeltas(tab, allDeltas)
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

// measured returns the numbers that Measure emits, in steps of a second.
func measured(tab *Table, now int64) (values []uint32) {
	tab.Measure(now, 0, math.MaxUint64, Tolerance{Delay: MeasureSteps * second}, func(_ *Limit, _ *Def, _ uint64, value uint32) {
		values = append(values, value)
	})
	return values
}

func TestMeasureLeavesOutIncomparableKeys(t *testing.T) {
	local := fastRate
	local.Shared = false
	tab := New(Config{MaxKeys: 100})
	tab.Take(define(t, tab, "local", local), 1, 0, 5)
	charge(tab, learn(t, tab, 5, Def{Shared: true}), 1, 0, 5, 0, 0)
	shared := define(t, tab, "shared", fastRate)
	charge(tab, shared, shared.overflow, 0, 5, 0, 0)
	tab.Take(shared, 1, 0, 7)
	if got := measured(tab, 0); !slices.Equal(got, []uint32{7}) {
		t.Errorf("got %v, want only the shared key's 7", got)
	}
}

func TestMeasureAndCompareFollowARedefinition(t *testing.T) {
	redefined := func() *oneKey {
		k := newOneKey(t, slowRate)
		k.take(50)
		k.setBase(fastRate)
		k.tab.Peek(k.l, 2, 10*second, 0) // another caller has read a later clock
		return k
	}
	if got := measured(redefined().tab, 0); !slices.Equal(got, []uint32{40}) {
		t.Errorf("Measure emitted %v, want 40", got)
	}
	k := redefined()
	if got := k.tab.Compare(k.l, 0, Other{Saved: &Saved{Hash: 1, At: 50 * second}, As: &fastRate}, Tolerance{}); got != (Difference{}) {
		t.Errorf("Compare = %+v, want no difference", got)
	}
}

func TestCompareIgnoresExpiredUsage(t *testing.T) {
	for name, d := range allAlgorithms(10, 10*second) {
		k := newOneKey(t, d)
		k.take(4)
		var want Difference
		if name == "sliding" { // its previous window still counts
			want = Difference{Lower: true, Events: 4}
		}
		if got := k.tab.Compare(k.l, 15*second, k.tab.Nothing(k.l, 1, 15*second), Tolerance{}); got != want {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}

// Compare finds no difference if the limit is undefined here, or blocked on both nodes.
func TestCompareWithoutARateOnOneSide(t *testing.T) {
	for name, c := range map[string]struct{ ours, theirs Def }{
		"undefined here":  {Def{}, slowRate},
		"blocked on both": {blocking, blocking},
	} {
		k := newOneKey(t, c.ours)
		other := Other{Saved: &Saved{Hash: 1, At: hour, Log: logOf(1000, 1)}, As: &c.theirs}
		if got := k.tab.Compare(k.l, 0, other, Tolerance{}); got != (Difference{}) {
			t.Errorf("%s: got %+v, want no difference", name, got)
		}
	}
}

// Both nodes have 200 events, which the other node dates 20 s later.
func TestCompareAllowsForCompaction(t *testing.T) {
	for name, c := range map[string]struct {
		capacity     int64
		ours, theirs window.Log
		higher       bool
	}{
		"several records here":  {window.MaxEvents, logOf(0, 100, 1000, 100), logOf(20_000, 200), false},
		"several records there": {window.MaxEvents, logOf(0, 200), logOf(19_000, 100, 20_000, 100), false},
		"one record each":       {window.MaxEvents, logOf(0, 200), logOf(20_000, 200), true},
		"too small to compact":  {window.MaxEvents - 1, logOf(0, 100, 1000, 100), logOf(20_000, 200), true},
	} {
		d := slidingLog(c.capacity, hour)
		k := newOneKey(t, d).at(100)
		k.tab.Restore(k.l, k.now, &Saved{Hash: 1, Log: c.ours})
		got := k.tab.Compare(k.l, k.now, Other{Saved: &Saved{Hash: 1, Log: c.theirs}, As: &d}, Tolerance{Age: 1})
		if got.Higher != c.higher || got.Lower {
			t.Errorf("%s: got %+v, want Higher %v and not Lower", name, got, c.higher)
		}
	}
}

// PeakRate is the highest rate of any definition, including earlier ones and overrides.
func TestPeakRate(t *testing.T) {
	k := newOneKey(t, fixed(5, second))
	k.setBase(fastRate)
	if got := k.l.PeakRate(0); got != 5 {
		t.Errorf("got %v, want the earlier definition's 5", got)
	}
	k.override(fixed(8, second))
	if got := k.l.PeakRate(0); got != 8 {
		t.Errorf("got %v, want the override's 8", got)
	}
}
