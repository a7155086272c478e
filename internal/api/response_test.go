package api

import (
	"math"
	"testing"
	"time"

	"github.com/stint-go/stint"
)

func TestSeconds(t *testing.T) {
	for _, tt := range []struct {
		in   time.Duration
		want float64
	}{
		{0, 0}, {1, 0.000001}, {600 * time.Millisecond, 0.6}, {time.Second + 1, 1.000001}, {stint.Never, -1},
	} {
		if got := Seconds(tt.in); got != tt.want {
			t.Errorf("Seconds(%v) = %v, want %v", tt.in, got, tt.want)
		}
	}
}

func TestDuration(t *testing.T) {
	for seconds, want := range map[float64]time.Duration{
		0: 0, 0.000001: time.Microsecond, 1.5: 1500 * time.Millisecond, 718.904368: 718904368 * time.Microsecond,
		-1: stint.Never, math.NaN(): stint.Never, 1e300: stint.Never - 1, 9e9: 9e18,
	} {
		if got := Duration(seconds); got != want {
			t.Errorf("%g: got %v, want %v", seconds, got, want)
		}
	}
}
