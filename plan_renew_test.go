package stint

import (
	"testing"
	"time"
)

func TestMovesThatRenew(t *testing.T) {
	monthly := func(n int64) Limit { return Limit{Events: n, Calendar: CalendarMonth} }
	daily := Limit{Events: 200, Calendar: CalendarDay}
	weekly := Limit{Events: 500, Per: week}
	for _, tt := range []struct {
		name     string
		from, to Limit
		want     bool
	}{
		{"a calendar that implies its algorithm", monthly(500), daily, true},
		{"a fixed window without a calendar", weekly.WithAlgorithm(FixedWindow), PerDay(200), true},
		{"a bucket", weekly, PerDay(200), false},
		{"a sliding window", weekly.WithAlgorithm(SlidingWindow), PerDay(200), false},
		{"the end of a suspension", monthly(0), daily, false},
		{"a suspension", monthly(500), PerDay(0), false},
		{"a period below a day", monthly(500), PerHour(200), false},
		{"the same period", monthly(500), monthly(5000), false},
		{"as many events in a month", monthly(6000), daily, false},
		{"fewer events in a month", monthly(10_000), daily, false},
	} {
		if got := renews(&tt.from, &tt.to); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

// A parallel request would otherwise start a second attempt, and reset the key again.
func TestRenewalInProgressDoesNotExpire(t *testing.T) {
	r, now := &renewal{done: make(chan struct{})}, time.Now()
	if r.hasExpired(now) {
		t.Error("a renewal has expired while it is in progress")
	}
	close(r.done)
	if !r.hasExpired(now) {
		t.Error("a finished renewal has not expired")
	}
}
