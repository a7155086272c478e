package strict

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// TestClocksApart: clients whose clocks are hours apart share one exact limit, for only
// Redis's counts.
func TestClocksApart(t *testing.T) {
	r := redistest.Start(t)
	var stores []*Store
	for _, off := range []time.Duration{0, -7 * time.Hour, 40 * 24 * time.Hour, -400 * 24 * time.Hour} {
		s := open(t, r, &Options{now: func() time.Time { return time.Now().Add(off) }})
		stores = append(stores, s)
	}
	limits := []stint.Limit{stint.PerDay(100).WithCalendar(stint.CalendarDay, testkit.StableZone())}
	for _, a := range algorithms {
		limits = append(limits, stint.PerDay(100).WithAlgorithm(a))
	}
	for _, l := range limits {
		testkit.AwaitWindow(24*time.Hour, 10*time.Second)
		passed := 0
		for i := range 120 {
			if take(t, stores[i%len(stores)], "ann", l, 1).OK {
				passed++
			}
		}
		if passed != 100 {
			t.Errorf("%v: got %d passed of 100", l, passed)
		}
	}
}

// TestParis: one reset at each local midnight, even on the day of 25 hours.
func TestParis(t *testing.T) {
	r := redistest.Start(t)
	s, c := underClock(t, r, &Options{now: func() time.Time { return time.Unix(0, 0) }})
	l := stint.PerDay(10).WithCalendar(stint.CalendarDay, "Europe/Paris")
	zone, err := time.LoadLocation("Europe/Paris")
	if err != nil {
		t.Fatal(err)
	}
	at := func(day, hour, minute int) {
		c.set(time.Date(2026, 10, day, hour, minute, 0, 0, zone).UnixMicro())
	}
	at(24, 23, 59)
	take(t, s, "ann", l, 10)
	at(25, 0, 0)
	remaining(t, s, l, "ann", 10)
	got := take(t, s, "ann", l, 10)
	if !got.OK || got.ResetAfter != 25*time.Hour {
		t.Errorf("got %+v on the day of 25 hours", got)
	}
	at(25, 23, 59)
	if got := take(t, s, "ann", l, 1); got.OK || got.RetryAfter != time.Minute {
		t.Errorf("got %+v", got)
	}
	at(26, 0, 0)
	remaining(t, s, l, "ann", 10)
}

// TestClockBack: failover to a server whose clock is behind neither creates events nor makes
// callers wait for the clock to catch up.
func TestClockBack(t *testing.T) {
	r := redistest.Start(t)
	s, c := underClock(t, r, nil)
	const now = int64(1_700_000_030_000_000)
	for _, a := range algorithms {
		for _, back := range []int64{1_000_000, 8 * 3_600_000_000, 1e14} {
			key := t.Name() + a.String() + time.Duration(back).String()
			l := stint.PerMinute(10).WithAlgorithm(a)
			c.set(now)
			take(t, s, key, l, 10)
			c.set(now - back)
			if got := take(t, s, key, l, 1); got.OK || got.RetryAfter > 2*time.Minute {
				t.Errorf("%v, %d µs back: got %+v", a, back, got)
			}
			c.set(now - back + 120_000_000)
			if got := take(t, s, key, l, 10); !got.OK {
				t.Errorf("%v, %d µs back and two minutes on: got %+v", a, back, got)
			}
		}
	}
}

// TestChangedLimits: a change takes effect with the next take, and usage is kept.
func TestChangedLimits(t *testing.T) {
	r := redistest.Start(t)
	s, c := underClock(t, r, nil)
	tests := []struct {
		from, to string
		used     int64
		want     int64 // remaining
	}{
		{"100/h", "50/h", 70, 0},
		{"100/h", "50/h", 20, 30},
		{"100/h", "200/h", 70, 130},
		{"100/h", "100/s", 70, 30},
		{"100/h", "7/3s burst=100", 70, 30},
		{"7/3s burst=100", "100/h", 70, 30},
		{"999983/s", "1000000000000000000/day", 70, 1_000_000_000_000_000_000 - 70},
		{"100/h burst=10", "100/h burst=5", 7, 0},
		{"100/h algorithm=fixed-window", "50/h algorithm=fixed-window", 70, 0},
		{"100/h algorithm=fixed-window", "100/day algorithm=fixed-window", 70, 30},
		{"100/h algorithm=fixed-window", "100/day calendar=day", 70, 30},
		{"100/h algorithm=sliding-window", "200/h algorithm=sliding-window", 70, 130},
		{"100/h algorithm=sliding-window", "100/day algorithm=sliding-window", 70, 30},
		{"100/h algorithm=sliding-log", "50/day algorithm=sliding-log", 40, 10},
		{"100/h algorithm=leaky-bucket", "10/h", 40, 0},
	}
	for _, tt := range tests {
		c.set(1_700_000_000_000_000)
		from, to := parse(t, tt.from).WithName("changing"), parse(t, tt.to).WithName("changing")
		key := fmt.Sprint(tt)
		take(t, s, key, from, tt.used)
		if got := take(t, s, key, to, 0); got.Remaining != tt.want {
			t.Errorf("%s to %s: got %d remaining, want %d", tt.from, tt.to, got.Remaining, tt.want)
		}
		if tt.want > 0 {
			take(t, s, key, to, 1)
			remaining(t, s, to, key, tt.want-1)
		}
		if got := take(t, s, key, to, tt.want+1); got.OK || got.RetryAfter <= 0 {
			t.Errorf("%s to %s: got %+v of too many", tt.from, tt.to, got)
		}
	}
	noneWithoutTTL(t, r)
}

// TestChangedWhileTheClockWentBack: both at once.
func TestChangedWhileTheClockWentBack(t *testing.T) {
	r := redistest.Start(t)
	s, c := underClock(t, r, nil)
	take(t, s, "ann", stint.PerHour(100).WithName("x"), 70)
	c.set(1_600_000_000_000_000)
	remaining(t, s, stint.PerHour(200).WithName("x"), "ann", 130)
	remaining(t, s, stint.PerHour(200).WithName("x"), "ann", 130)
}

func parse(t *testing.T, text string) stint.Limit {
	t.Helper()
	l, err := stint.ParseLimit(text)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// TestChangedFullWindow: of a count that rounds up to 2^63, what is in view of it under another
// period is the most that a count can be, and not a negative number.
func TestChangedFullWindow(t *testing.T) {
	r := redistest.Start(t)
	s, c := underClock(t, r, nil)
	limit := func(per time.Duration) stint.Limit {
		return stint.Limit{Name: "x", Events: math.MaxInt64, Per: per, Algorithm: stint.SlidingWindow}
	}
	c.set(1_700_000_000_000_000)
	take(t, s, "ann", limit(10*time.Second), math.MaxInt64)
	c.set(1_700_000_010_000_000) // all of the window before is in view
	remaining(t, s, limit(time.Hour), "ann", 0)
}
