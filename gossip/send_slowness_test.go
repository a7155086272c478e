package gossip

import "testing"

func TestOnlyRepeatedDelaysMakeALinkSlow(t *testing.T) {
	w, a, _ := newPair(t)
	respondAfter := func(d int64) {
		for range 3 { // one delay holds up several frames
			a.consume(1)
			w.advanceClock(10 * ms)
			a.tick()
		}
		w.advanceClock(d)
		w.runFor(200 * ms)
	}
	steps := []struct {
		delay, rest int64
		slow        bool
	}{
		{80 * ms, 0, false},
		{80 * ms, 0, false},
		{200 * ms, 11_000 * ms, false},
		{200 * ms, 0, false},
		{200 * ms, 25_000 * ms, true},
		{200 * ms, 25_000 * ms, true},
		{0, 5000 * ms, false},
	}
	for i, s := range steps {
		respondAfter(s.delay)
		if w.runFor(s.rest); a.HasSlowLink(a.time()) != s.slow {
			t.Errorf("step %d: got slow %v, want %v", i, !s.slow, s.slow)
		}
	}
}
