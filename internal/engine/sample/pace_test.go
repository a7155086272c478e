package sample

import "testing"

// feed has so many decisions a slice come for some slices, of which those at the pace's
// thinness are drawn, and returns how many were drawn in the last slice, and how thinly.
func feed(p *Pace, from *int64, slices, each int) (drawn int, thin uint8) {
	for range slices {
		drawn = 0
		for i := range each {
			now := *from*slice + int64(i)*slice/int64(each)
			if i&(1<<thin-1) == 0 {
				thin = p.Draw(now)
				drawn++
			}
		}
		*from++
	}
	return drawn, thin
}

func TestPace(t *testing.T) {
	var p Pace
	var now int64
	for _, tt := range []struct {
		each     int
		from, to uint8
	}{
		{100, 0, 0}, {budget - 1, 0, 0}, {10 * budget, 3, 5}, {1000 * budget, 9, 11}, {10 * budget, 3, 5}, {100, 0, 0},
	} {
		p.Rest(now * slice)
		drawn, thin := feed(&p, &now, 20, tt.each)
		if thin < tt.from || thin > tt.to || drawn > 2*budget {
			t.Errorf("%d a slice: one in 1<<%d, %d drawn, want one in 1<<%d to 1<<%d", tt.each, thin, drawn, tt.from, tt.to)
		}
	}
}

// What a storm has thinned is drawn in full again soon after, also if nothing is drawn.
func TestPaceRests(t *testing.T) {
	var p Pace
	for range 10 * budget {
		p.Draw(0)
	}
	if got := p.Rest(0); got != 10 {
		t.Errorf("one in 1<<%d after a storm, want 1<<10", got)
	}
	for i, want := range []uint8{10, 9, 8, 7} {
		if got := p.Rest(int64(i+1) * slice); got != want {
			t.Errorf("%d slices later: one in 1<<%d, want 1<<%d", i+1, got, want)
		}
	}
	if got := p.Rest(1000 * slice); got != 0 {
		t.Errorf("long after: one in 1<<%d, want all", got)
	}
	for range 100 * budget {
		p.Draw(1000 * slice)
	}
	if got := p.Rest(1000 * slice); got != thins {
		t.Errorf("one in 1<<%d, want 1<<%d at most", got, thins)
	}
}
