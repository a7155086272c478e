package table

import "testing"

// The unsent delta of a window that just ended is still flushed if the first update in the
// next window comes from a peer that is one window ahead.
func TestDeltaAheadOverABoundary(t *testing.T) {
	for name, d := range map[string]Def{"fixed": fixed(10, 10*second), "sliding": sliding(10, 10*second)} {
		tab := New(Config{Record: true})
		l := define(t, tab, "x", d)
		tab.Take(l, 7, 105*second, 3)
		tab.Charge(l, 7, 112*second, Row{2, 120 * second, 10 * second}, 0)
		var got []Row
		tab.Drain(false, func(_ *Limit, _ uint64, r Row) { got = append(got, r) })
		if want := (Row{3, 100 * second, 10 * second}); len(got) != 1 || got[0] != want {
			t.Errorf("%s: flushed %v, want %v", name, got, want)
		}
	}
}
