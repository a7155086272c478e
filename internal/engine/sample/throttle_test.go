package sample

import (
	"testing"

	"github.com/stint-go/stint/internal/testkit"
)

// feed offers each decisions per interval, and counts those that p selects. It returns the samples of
// the last interval and the final exponent.
func feed(p *Throttle, from *int64, intervals, each int) (drawn int, exponent uint8) {
	for range intervals {
		drawn = 0
		for i := range each {
			now := *from*interval + int64(i)*interval/int64(each)
			if i&(1<<exponent-1) == 0 {
				exponent = p.Count(now)
				drawn++
			}
		}
		*from++
	}
	return drawn, exponent
}

func TestThrottle(t *testing.T) {
	testkit.Long(t)
	var p Throttle
	var now int64
	for _, tt := range []struct {
		each     int
		from, to uint8
	}{
		{100, 0, 0}, {budget - 1, 0, 0}, {10 * budget, 3, 5}, {1000 * budget, 9, 11}, {10 * budget, 3, 5}, {100, 0, 0},
	} {
		p.Recover(now * interval)
		drawn, exponent := feed(&p, &now, 20, tt.each)
		if exponent < tt.from || exponent > tt.to || drawn > 2*budget {
			t.Errorf("%d an interval: one in 1<<%d, %d drawn, want one in 1<<%d to 1<<%d", tt.each, exponent, drawn, tt.from, tt.to)
		}
	}
}

// The full rate returns soon after a flood, even without new samples.
func TestThrottleRecovers(t *testing.T) {
	var p Throttle
	for range 10 * budget {
		p.Count(0)
	}
	if got := p.Recover(0); got != 10 {
		t.Errorf("one in 1<<%d after a storm, want 1<<10", got)
	}
	for i, want := range []uint8{10, 9, 8, 7} {
		if got := p.Recover(int64(i+1) * interval); got != want {
			t.Errorf("%d intervals later: one in 1<<%d, want 1<<%d", i+1, got, want)
		}
	}
	if got := p.Recover(1000 * interval); got != 0 {
		t.Errorf("long after: one in 1<<%d, want all", got)
	}
	for range 100 * budget {
		p.Count(1000 * interval)
	}
	if got := p.Recover(1000 * interval); got != maxExponent {
		t.Errorf("one in 1<<%d, want 1<<%d at most", got, maxExponent)
	}
}
