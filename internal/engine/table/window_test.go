package table

import (
	"maps"
	"math"
	"testing"

	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/window"
)

// A take is allowed if it fits the window or log, and a denial changes nothing. Peek predicts each
// decision. A step is {now, n, Result{OK, Remaining, RetryAfter, ResetAfter}}.
func TestTakeOfWindowsAndLogs(t *testing.T) {
	const never = bucket.Never
	for name, c := range map[string]struct {
		def   Def
		takes []takeStep
	}{
		"fixed": {fixed(3, 10*second), []takeStep{
			{now: 4 * second, n: 1, want: Result{OK: true, Remaining: 2, ResetAfter: 6 * second}},
			{now: 5 * second, n: 2, want: Result{OK: true, Remaining: 0, ResetAfter: 5 * second}},
			{now: 6 * second, n: 1, want: Result{OK: false, Remaining: 0, RetryAfter: 4 * second, ResetAfter: 4 * second}},
			{ // a retry does not extend the wait
				now: 6 * second, n: 1,
				want: Result{OK: false, Remaining: 0, RetryAfter: 4 * second, ResetAfter: 4 * second},
			},
			{now: 10*second - 1, n: 1, want: Result{OK: false, Remaining: 0, RetryAfter: 1, ResetAfter: 1}}, // 1 ns too early
			{now: 10 * second, n: 1, want: Result{OK: true, Remaining: 2, ResetAfter: 10 * second}},
			{now: 10 * second, n: 0, want: Result{OK: true, Remaining: 2, ResetAfter: 10 * second}},
		}},
		"sliding": {sliding(4, 10*second), []takeStep{
			{now: 5 * second, n: 4, want: Result{OK: true, Remaining: 0, ResetAfter: 12500000001}},
			{now: 9 * second, n: 1, want: Result{OK: false, Remaining: 0, RetryAfter: second + 1, ResetAfter: 8500000001}},
			{now: 10 * second, n: 1, want: Result{OK: false, Remaining: 0, RetryAfter: 1, ResetAfter: 7500000001}},
			{now: 10*second + 1, n: 1, want: Result{OK: true, Remaining: 0, ResetAfter: 10 * second}},
			{now: 12500000000, n: 1, want: Result{OK: false, Remaining: 0, RetryAfter: 1, ResetAfter: 7500000001}},
			{now: 12500000001, n: 1, want: Result{OK: true, Remaining: 0, ResetAfter: 12500000000}},
		}},
		"log": {slidingLog(2, 10*second), []takeStep{
			{now: 5 * second, n: 1, want: Result{OK: true, Remaining: 1, ResetAfter: 10 * second}},
			{now: 6 * second, n: 1, want: Result{OK: true, Remaining: 0, ResetAfter: 10 * second}},
			{now: 7 * second, n: 1, want: Result{OK: false, Remaining: 0, RetryAfter: 8 * second, ResetAfter: 9 * second}},
			{ // a retry does not extend the wait
				now: 7 * second, n: 1,
				want: Result{OK: false, Remaining: 0, RetryAfter: 8 * second, ResetAfter: 9 * second},
			},
			{now: 7 * second, n: 2, want: Result{OK: false, Remaining: 0, RetryAfter: 9 * second, ResetAfter: 9 * second}},
			{now: 15 * second, n: 1, want: Result{OK: true, Remaining: 0, ResetAfter: 10 * second}},
		}},
		// Nothing changes, and the next take of 1 passes.
		"fixed, first more than the limit": {fixed(5, second), []takeStep{
			{now: 0, n: 6, want: Result{OK: false, Remaining: 5, RetryAfter: never}},
			{now: 0, n: math.MaxInt64, want: Result{OK: false, Remaining: 5, RetryAfter: never}},
			{now: 0, n: 1, want: Result{OK: true, Remaining: 4, ResetAfter: second}},
			{now: 0, n: 6, want: Result{OK: false, Remaining: 4, RetryAfter: never, ResetAfter: second}},
		}},
		"log, first more than the limit": {slidingLog(5, second), []takeStep{
			{now: 0, n: 6, want: Result{OK: false, Remaining: 5, RetryAfter: never}},
			{now: 0, n: 1, want: Result{OK: true, Remaining: 4, ResetAfter: second}},
			{now: 0, n: 6, want: Result{OK: false, Remaining: 4, RetryAfter: never, ResetAfter: second}},
		}},
		// Idle for ten years; limits and costs near math.MaxInt64.
		"fixed, ten years": {fixed(math.MaxInt64, second), []takeStep{
			{now: 0, n: math.MaxInt64 - 1, want: Result{OK: true, Remaining: 1, ResetAfter: second}},
			{now: 0, n: math.MaxInt64, want: Result{OK: false, Remaining: 1, RetryAfter: second, ResetAfter: second}},
			{now: 87600 * hour, n: math.MaxInt64, want: Result{OK: true, Remaining: 0, ResetAfter: second}},
		}},
		"log, ten years": {slidingLog(math.MaxInt64, second), []takeStep{
			{now: 0, n: math.MaxInt64 - 1, want: Result{OK: true, Remaining: 1, ResetAfter: second}},
			{now: 0, n: 2, want: Result{OK: false, Remaining: 1, RetryAfter: second, ResetAfter: second}},
			{now: 87600 * hour, n: math.MaxInt64, want: Result{OK: true, Remaining: 0, ResetAfter: second}},
		}},
		"sliding, ten years": {sliding(math.MaxInt64, second), []takeStep{
			{now: 0, n: math.MaxInt64, want: Result{OK: true, Remaining: 0, ResetAfter: 2 * second}},
			{now: 87600 * hour, n: math.MaxInt64, want: Result{OK: true, Remaining: 0, ResetAfter: 2 * second}},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			tab := New(Config{Record: keepDeltas})
			l := define(t, tab, name, c.def)
			hash := l.Hash("key")
			for i, k := range c.takes {
				peek := tab.Peek(l, hash, k.now, k.n)
				if peek.OK != k.want.OK || !peek.OK && peek != k.want {
					t.Errorf("step %d: Peek = %+v, want the decision of %+v", i, peek, k.want)
				}
				if got := tab.Take(l, hash, k.now, k.n); got != k.want {
					t.Errorf("step %d: take of %d at %d = %+v, want %+v", i, k.n, k.now, got, k.want)
				}
			}
			checkInvariants(t, tab)
		})
	}
}

// Under every algorithm, an operation that leaves no usage creates neither an entry nor a delta.
func TestNoEntryWithoutUsage(t *testing.T) {
	for name, d := range allAlgorithms(5, second) {
		tab := New(Config{Record: keepDeltas})
		l := define(t, tab, name, d)
		tab.Take(l, 1, 0, 6)
		tab.Take(l, 2, 0, 0)
		tab.Peek(l, 3, 0, 1)
		tab.Hold(l, 4, 0, 6)
		tab.Hold(l, 5, 0, -1)
		tab.Borrow(l, 6, 0, 6)
		if got := tab.Refund(l, 7, 0, 1, tab.Mark(l, 0)); got != 0 {
			t.Errorf("%s: refunded %d events of an unused key, want 0", name, got)
		}
		if got := tab.Reset(l, 8, 0); got != 0 {
			t.Errorf("%s: reset %d, want 0", name, got)
		}
		tab.Charge(l, 9, 50*second, Row{N: 3}, 0)               // expired
		tab.Charge(l, 10, 50*second, Row{N: 3, Per: second}, 0) // expired
		if got := tab.Stats().Keys; got != 0 {
			t.Errorf("%s: %d keys, want none", name, got)
		}
		if all, _, emitted := flushDeltas(tab, allDeltas); emitted {
			t.Errorf("%s: flushed %v, want nothing", name, all)
		}
		checkInvariants(t, tab)
	}
}

// A previous window that weighs less than one event here can weigh more on a peer.
func TestResetOfAFractionIsReplicated(t *testing.T) {
	tab := New(Config{Record: keepDeltas})
	l := define(t, tab, "x", sliding(4, 10*second))
	tab.Take(l, testKey, second, 1)
	flushByKey(tab)
	if got := tab.Reset(l, testKey, 11*second); got != 0 {
		t.Errorf("reset %d events, want 0", got)
	}
	want := map[Row]int64{{Per: 10 * second}: -1}
	if got := flushByKey(tab)[limitKey{l, testKey}]; !maps.Equal(got, want) {
		t.Errorf("sent %v, want %v", got, want)
	}
}

func TestWindowsAlignToClusterTime(t *testing.T) {
	tab := New(Config{Record: keepDeltas})
	l := define(t, tab, "x", fixed(3, 10*second))
	tab.SetWall(1000*hour + 7*second)
	if got, want := tab.Wall(5), 1000*hour+7*second+5; got != want {
		t.Errorf("Wall(5) = %d, want %d", got, want)
	}
	if got, want := tab.Mark(l, 2*second), (Row{Start: 1000 * hour, Per: 10 * second}); got != want {
		t.Errorf("Mark = %v, want %v", got, want)
	}
	if got := tab.Take(l, testKey, 2*second, 3); got.ResetAfter != second {
		t.Errorf("got %+v, want one second left of the window", got)
	}
	if got := tab.Take(l, testKey, 3*second, 3); !got.OK {
		t.Errorf("in the next window: got %+v, want OK", got)
	}
	want := map[Row]int64{{Start: 1000 * hour, Per: 10 * second}: 3, {Start: 1000*hour + 10*second, Per: 10 * second}: 3}
	if got := flushByKey(tab)[limitKey{l, testKey}]; !maps.Equal(got, want) {
		t.Errorf("flushed %v, want %v", got, want)
	}
	tab.SetWall(math.MaxInt64)
	tab.Take(l, testKey, math.MaxInt64, 1)
	tab.SetWall(math.MinInt64)
	tab.Charge(l, testKey, math.MinInt64, Row{N: 1, Per: second}, 0)
	tab.Charge(l, testKey, 0, Row{N: 1, Start: math.MinInt64, Per: math.MaxInt64}, 0)
	tab.Charge(l, testKey, 0, Row{N: 1, Start: math.MaxInt64}, 0)
	checkInvariants(t, tab)
}

// If cluster time steps back, a window's key neither gains budget nor stays locked out. Its unsent
// delta is flushed for the window in which it now counts.
func TestWallSteps(t *testing.T) {
	for name, d := range map[string]Def{"fixed": fixed(10, minute), "sliding": sliding(10, minute)} {
		tab := New(Config{Record: keepDeltas})
		tab.SetWall(100 * hour)
		l := define(t, tab, name, d)
		tab.Take(l, testKey, 0, 10)
		tab.SetWall(92 * hour)
		if got := tab.Take(l, testKey, 0, 1); got.OK {
			t.Errorf("%s: after the clock went back: got %+v, want a denial", name, got)
		}
		if got := flushByKey(tab)[limitKey{l, testKey}]; !maps.Equal(got, map[Row]int64{{Start: 92 * hour, Per: minute}: 10}) {
			t.Errorf("%s: flushed %v, want 10 events of the window at 92 h", name, got)
		}
		if got := tab.Take(l, testKey, 2*minute, 1); !got.OK {
			t.Errorf("%s: two windows later: got %+v, want OK", name, got)
		}
		tab.SetWall(92*hour + 11*second) // forward, in the same window
		if got := tab.Peek(l, testKey, 2*minute, 0); got.Remaining != 9 {
			t.Errorf("%s: %d remain after a step forward, want 9", name, got.Remaining)
		}
		checkInvariants(t, tab)
	}
}

func TestDeltaIsFlushedOnceInItsOwnWindow(t *testing.T) {
	tab := New(Config{Record: keepDeltas})
	l := define(t, tab, "x", sliding(100, 10*second))
	at := func(start int64) Row { return Row{Start: start * second, Per: 10 * second} }
	wantFlushed := func(what string, want map[Row]int64) {
		t.Helper()
		got := flushByKey(tab)[limitKey{l, testKey}]
		if !maps.Equal(got, want) {
			t.Errorf("%s: flushed %v, want %v", what, got, want)
		}
		checkInvariants(t, tab)
	}
	tab.Take(l, testKey, 5*second, 3)
	tab.Take(l, testKey, 12*second, 4)
	wantFlushed("two windows", map[Row]int64{at(0): 3, at(10): 4})
	wantFlushed("again", nil)
	tab.Take(l, testKey, 25*second, 5)
	tab.Charge(l, testKey, 29*second, Row{N: 2, Start: 30 * second, Per: 10 * second}, 0) // a peer is a little ahead
	tab.Take(l, testKey, 29*second, 1)
	wantFlushed("one ahead", map[Row]int64{at(20): 6})
	tab.Take(l, testKey, 29*second, 1)
	tab.Take(l, testKey, 30*second, 2)
	wantFlushed("caught up", map[Row]int64{at(20): 1, at(30): 2})
	if got := tab.Peek(l, testKey, 30*second, 0).Remaining; got != 100-4-7 {
		t.Errorf("%d remain, want %d", got, 100-4-7)
	}
	// A refund of the previous window is also flushed if a peer has moved the key one window ahead.
	tab.Charge(l, testKey, 39*second, Row{N: 1, Start: 40 * second, Per: 10 * second}, 0)
	if got := tab.Refund(l, testKey, 39*second, 9, at(20)); got != 7 {
		t.Errorf("refunded %d of the window before, want 7", got)
	}
	wantFlushed("behind", map[Row]int64{at(20): -7})
}

// Within a fixed window and without refunds, Remaining only falls, and stays between 0 and the
// limit.
func TestRemainingNeverRises(t *testing.T) {
	tab := New(Config{})
	l := define(t, tab, "x", fixed(10, minute))
	last := int64(10)
	for i := range int64(60) {
		n := i % 4
		got := tab.Take(l, testKey, i*second, n).Remaining
		if i%7 == 0 {
			tab.Charge(l, testKey, i*second, Row{N: i % 3, Per: minute}, 0)
			got = tab.Peek(l, testKey, i*second, 0).Remaining
		}
		if got > last || got < 0 {
			t.Fatalf("second %d: %d remain, want 0 to %d", i, got, last)
		}
		last = got
	}
	if last != 0 {
		t.Errorf("%d remain at the end, want none", last)
	}
}

// A delta that is still unsent after two windows no longer counts on any node, so it is not
// flushed.
func TestDeltasTwoWindowsOldAreDropped(t *testing.T) {
	tab := New(Config{Record: keepDeltas})
	l := define(t, tab, "x", fixed(10, second/1000))
	for i := range int64(5) {
		tab.Take(l, testKey, i*second/1000, 2)
	}
	want := map[Row]int64{{Start: 3 * second / 1000, Per: second / 1000}: 2, {Start: 4 * second / 1000, Per: second / 1000}: 2}
	if got := flushByKey(tab)[limitKey{l, testKey}]; !maps.Equal(got, want) {
		t.Errorf("flushed %v, want %v", got, want)
	}
}

// A version's cached frame is correct however cluster time moves. Fixed and calendar windows count
// as fixed.
func TestFramesAreKept(t *testing.T) {
	v := newVersion(fixed(1, minute), 0, false)
	for _, wall := range []int64{0, 59 * second, 60 * second, 59 * second, 61 * second, -1, 3 * hour, 60 * second} {
		if got, want := v.frameAt(wall), v.Window.Frame(wall); got != want {
			t.Errorf("frameAt(%d) = %v, want %v", wall, got, want)
		}
	}
	if newVersion(sliding(1, minute), 0, false).fixed || !v.fixed {
		t.Error("version.fixed is wrong, want true for a fixed window and false for a sliding one")
	}
	if day := newVersion(Def{Kind: Window, Window: window.NewCalendar(1, window.Day, nil)}, 0, false); !day.fixed {
		t.Error("version.fixed is false for a calendar window, want true")
	}
}
