package window_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint/window"
)

func TestAnchorMatchesDayByDayWalk(t *testing.T) {
	zone, err := time.LoadLocation("Europe/Paris")
	if err != nil {
		t.Fatal(err)
	}
	plain := window.NewCalendar(1, window.Month, zone)
	for anchor := 1; anchor <= 31; anchor++ {
		l := plain.WithAnchor(anchor)
		if got := l.SameCut(&plain); got != (anchor == 1) {
			t.Errorf("anchor %d: SameCut with a plain month is %v", anchor, got)
		}
		var starts []int64
		for d := time.Date(2026, 11, 1, 0, 0, 0, 0, zone); d.Year() < 2029; d = d.AddDate(0, 0, 1) {
			if d.Day() == anchor || d.Day() < anchor && d.AddDate(0, 0, 1).Day() == 1 {
				starts = append(starts, d.UnixNano())
			}
		}
		for s := starts; len(s) >= 4; s = s[1:] {
			want := window.Frame{Before: s[0], From: s[1], To: s[2], After: s[3]}
			for _, wall := range []int64{want.From, want.From/2 + want.To/2, want.To - 1} {
				if got := l.Frame(wall); got != want || got.To-got.From > l.Memory() {
					t.Fatalf("anchor %d at %v: got %v, want %v, within Memory", anchor, time.Unix(0, wall).In(zone), got, want)
				}
			}
		}
	}
}
