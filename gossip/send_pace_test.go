package gossip

import (
	"testing"

	"github.com/stint-go/stint/internal/testkit"
)

// After a calm several leave a quarter of a gap apart; then one a gap, and none waits longer.
func TestPace(t *testing.T) {
	const gap = 8
	var p Pace
	if due := p.Due(gap); due > 0 {
		t.Errorf("nothing has left, and the first is due at %d", due)
	}
	left, now := []int64{}, int64(1000)
	for range 10 {
		now = max(now, p.Due(gap))
		p.Mark(now, gap)
		left = append(left, now-1000)
	}
	for i, want := range []int64{0, 2, 4, 6, 8, 16, 24, 32, 40, 48} {
		if left[i] != want {
			t.Fatalf("left at %d, want 0 2 4 6 8, then one every %d", left, gap)
		}
	}
}

// However leaves are marked (an unpaced one counts too), the next is due within a gap of
// the last, not sooner than a quarter of it after; and leaves as soon as they are due come
// to one a gap in the long run.
func TestPaceLaws(t *testing.T) {
	w := newSeededWorld(t, testkit.Seed(t))
	for range 200 {
		gap, now := 4+w.rand.Int64N(1000), w.rand.Int64N(1000)
		var p Pace
		for range 100 {
			if w.rand.IntN(3) > 0 {
				now += w.rand.Int64N(3 * gap)
			}
			p.Mark(now, gap)
			if due := p.Due(gap); due > now+gap || due < now+gap/4 {
				t.Fatalf("gap %d: left at %d, the next is due at %d", gap, now, due)
			}
		}
		begin, n := now, int64(0)
		for ; now < begin+100*gap; n++ {
			now = max(now, p.Due(gap))
			p.Mark(now, gap)
		}
		if n > 100+paceCredit+2 {
			t.Errorf("gap %d: %d have left in 100 gaps", gap, n)
		}
	}
}
