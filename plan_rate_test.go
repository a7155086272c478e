package stint

import (
	"testing"
	"time"
)

func TestForgottenUsage(t *testing.T) {
	const used = 800
	bucket, daily := PerDay(1000), Limit{Events: 1000, Calendar: CalendarDay, Zone: "UTC"}
	for _, tt := range []struct {
		name     string
		from, to Limit
		want     int64
	}{
		{"suspended bucket", bucket, Blocked(), used},
		{"suspended sliding log", bucket.WithAlgorithm(SlidingLog), Blocked(), 0},
		{"suspended sliding window", bucket.WithAlgorithm(SlidingWindow), Blocked(), 0},
		{"smaller bucket", bucket, PerDay(100), 700},
		{"smaller bucket that refills as fast", bucket, bucket.WithBurst(100), 700},
		{"smaller bucket that refills faster", bucket, PerDay(2000).WithBurst(900), used},
		{"same zone", daily, Limit{Events: 900, Calendar: CalendarDay, Zone: "UTC"}, 0},
		{"no zone", daily, Limit{Events: 900, Calendar: CalendarDay}, 0},
		{"another zone", daily, Limit{Events: 900, Calendar: CalendarDay, Zone: "Asia/Tokyo"}, used},
	} {
		change := planChange{current: tt.from, wanted: tt.to}
		if got := change.forgotten(used); got != tt.want {
			t.Errorf("%s: got %d of %d events forgotten, want %d", tt.name, got, used, tt.want)
		}
	}
}

func TestPlanOutlastsItsUsage(t *testing.T) {
	midnight := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, tt := range []struct {
		name string
		plan Limit
		days int
	}{
		{"a day", PerDay(10), 4},
		{"a burst that refills in five days", PerDay(10).WithBurst(50), 12},
		{"a small burst", PerDay(10).WithBurst(1), 4},
		{"a suspension that has kept its plan's burst", PerDay(0).WithBurst(50), 4},
	} {
		got := planEnd(midnight.Add(time.Hour), &tt.plan, new(PerMinute(1)))
		if want := midnight.AddDate(0, 0, tt.days); !got.Equal(want) {
			t.Errorf("%s: got the end %v, want %v", tt.name, got, want)
		}
	}
}
