package breaker

import (
	"testing"
	"time"
)

func TestSlow(t *testing.T) {
	const wait, timeout = 20 * time.Millisecond, 50 * time.Millisecond
	var s Slow
	var now int64
	miss := func(wait time.Duration) {
		now += int64(wait)
		s.Miss(now-int64(wait), now, wait)
	}
	check := func(when string, longestSkipped time.Duration) {
		t.Helper()
		if s.Skips(now, longestSkipped, timeout) != (longestSkipped > 0) || s.Skips(now, longestSkipped+1, timeout) {
			t.Errorf("%s: got %+v, want it to skip waits of up to %v", when, s, longestSkipped)
		}
	}

	for range 4 {
		miss(wait)
		s.Miss(now-1, now, wait)
	}
	check("four misses, and four that overlap them", 0)
	s.Reply(wait + 1)
	miss(wait)
	check("a slow reply and the fifth miss", wait*5/4)

	now += int64(ProbeInterval)
	check("after the interval", 0)
	miss(wait / 2)
	check("one more miss", wait*5/4)
	miss(timeout - 1)
	check("a miss of nearly the whole timeout", timeout-1)

	s.Reply(timeout - 1)
	miss(wait)
	check("a timely reply and one miss", 0)
}
