package table

import (
	"maps"
	"slices"
	"testing"

	"github.com/stint-go/stint/window"
)

// A log's refund is replicated with the times of the events that it removes. Unsent and expired
// events need no delta.
func TestRefundOfALogIsSentByAge(t *testing.T) {
	const old, recent, now = 10 * second, 100 * second, 101 * second
	for name, c := range map[string]struct {
		per     int64
		flushed bool // the recent take
		want    map[Row]int64
	}{
		"flushed": {per: hour, flushed: true, want: map[Row]int64{{Start: recent}: -2, {Start: old}: -2}},
		"unsent":  {per: hour, flushed: false, want: map[Row]int64{{Start: old}: -2}},
		"expired": {per: 50 * second, flushed: true, want: map[Row]int64{{Start: recent}: -2}},
	} {
		tab := New(Config{Record: keepDeltas})
		l := define(t, tab, "x", slidingLog(10, c.per))
		tab.Take(l, 1, old, 3)
		flushDeltas(tab, allDeltas)
		tab.Take(l, 1, recent, 2)
		if c.flushed {
			flushDeltas(tab, allDeltas)
		}
		tab.Refund(l, 1, now, 4, Row{Start: recent + second/10})
		if got := flushByKey(tab)[limitKey{l, 1}]; !maps.Equal(got, c.want) {
			t.Errorf("%s: sent %v, want %v", name, got, c.want)
		}
	}
}

// A refund starts at the latest events that are not after it. In a long log, it starts at the next
// ones if they are nearer and within the dating error. at and want are in milliseconds.
func TestRefundTime(t *testing.T) {
	log := logOf(1000, 1, 5000, 1, 5400, 1)
	for _, c := range []struct{ perSeconds, at, want int64 }{
		{perSeconds: 50, at: 900, want: 900},
		{perSeconds: 50, at: 4499, want: 1000},
		{perSeconds: 50, at: 4500, want: 5000},
		{perSeconds: 49, at: 4500, want: 1000},
		{perSeconds: 50, at: 5200, want: 5000},
		{perSeconds: 50, at: 5201, want: 5400},
		{perSeconds: 50, at: 9000, want: 5400},
		{perSeconds: 9, at: 2000, want: 2000}, // the earlier event has expired
	} {
		v := newVersion(slidingLog(10, c.perSeconds*second), 0, false)
		if got := v.refundTime(log, 10*second, c.at*1e6); got != c.want*1e6 {
			t.Errorf("%+v: got %d ns, want %d ms", c, got, c.want)
		}
	}
}

// A refund dated 100 s first removes the events within half a second of that time, those before it
// first.
func TestOrderOfRefundedLogEvents(t *testing.T) {
	v := newVersion(slidingLog(10, hour), 0, false)
	order := []int64{100_000, 99_800, 99_500, 100_200, 100_500, 99_499, 100_501} // ms
	for n := range len(order) + 1 {
		log := logOf(99_499, 1, 99_500, 1, 99_800, 1, 100_000, 1, 100_200, 1, 100_500, 1, 100_501, 1)
		want := slices.DeleteFunc(slices.Clone(log), func(e window.Event) bool { return slices.Contains(order[:n], e.At/1e6) })
		v.chargeLog(&log, 200*second, 100*second, -int64(n))
		if !slices.Equal(log, want) {
			t.Errorf("refund of %d: got %v, want %v", n, log, want)
		}
	}
}

// A refund cancels unsent events if its take is among them, or as far as the flushed events do not
// cover it. The log has 5 events, of which 2 are unsent since time 10.
func TestCancelUnsent(t *testing.T) {
	for _, c := range []struct{ n, takenAt, want int64 }{
		{n: 1, takenAt: 10, want: 1},
		{n: 4, takenAt: 10, want: 2},
		{n: 2, takenAt: 9, want: 0},
		{n: 4, takenAt: 9, want: 1},
	} {
		b := logBody{unsent: 2, first: 10}
		if got := b.cancel(c.n, c.takenAt, 5); got != c.want || b.unsent != 2-got {
			t.Errorf("%+v: got %d, and %d unsent, want %d and %d", c, got, b.unsent, c.want, 2-c.want)
		}
	}
}

// A refund that spans two takes yields one delta if both are unsent or the log is short. Here a
// refund of 4 covers a take of 2 at 100 s, and 2 events of a take of 3 at 90 s.
func TestRefundOfTwoTakes(t *testing.T) {
	for name, c := range map[string]struct {
		per     int64
		flushed bool
		want    map[Row]int64
	}{
		"both unsent": {per: hour, flushed: false, want: map[Row]int64{{Start: 100 * second}: 1}},
		"short log":   {per: 20 * second, flushed: true, want: map[Row]int64{{Start: 100 * second}: -4}},
	} {
		tab := New(Config{Record: keepDeltas})
		l := define(t, tab, "x", slidingLog(10, c.per))
		tab.Take(l, 1, 90*second, 3)
		tab.Take(l, 1, 100*second, 2)
		if c.flushed {
			flushDeltas(tab, allDeltas)
		}
		tab.Refund(l, 1, 101*second, 4, Row{Start: 100 * second})
		if got := flushByKey(tab)[limitKey{l, 1}]; !maps.Equal(got, c.want) {
			t.Errorf("%s: sent %v, want %v", name, got, c.want)
		}
	}
}
