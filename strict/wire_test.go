package strict

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// TestWire: a take costs at most 200 bytes on the wire, both ways together.
func TestWire(t *testing.T) {
	r := redistest.Start(t)
	s := open(t, r, nil)
	limits := []stint.Limit{stint.Limit{Events: 7, Per: 3e9}.WithName("odd-rate"), stint.PerDay(1000).WithCalendar(stint.CalendarDay, "Europe/Paris").WithName("quota")}
	for _, a := range algorithms {
		limits = append(limits, stint.PerDay(1000).WithAlgorithm(a).WithName("api-"+strconv.Itoa(int(a))))
	}
	for _, l := range limits {
		take(t, s, "user:1234567890", l, 1)
		const takes = 100
		before := wireBytes(t, r)
		for range takes {
			take(t, s, "user:1234567890", l, 1)
		}
		each := float64(wireBytes(t, r)-before-wireBytesItself(t, r)) / takes
		t.Logf("%v: %.1f bytes", l, each)
		if each > 200 || each < 100 {
			t.Errorf("%v: got %.1f bytes a take", l, each)
		}
	}
}

// wireBytes is how much the server has read and written.
func wireBytes(t *testing.T, r *redistest.Server) int64 {
	t.Helper()
	script := `local i, n = redis.call('INFO', 'stats'), 0
		for _, f in ipairs({ 'input', 'output' }) do n = n + i:match('total_net_' .. f .. '_bytes:(%d+)') end
		return n`
	n, err := strconv.ParseInt(strings.TrimPrefix(r.Do("EVAL", script, "0"), ":"), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// wireBytesItself is what asking that costs.
func wireBytesItself(t *testing.T, r *redistest.Server) int64 {
	t.Helper()
	first := wireBytes(t, r)
	return wireBytes(t, r) - first
}

// TestRate: T is exact up to 4·10^12 events a second, and never too short beyond.
func TestRate(t *testing.T) {
	for _, tt := range []struct {
		events, per int64
		most        float64 // that the rate may be too low by
	}{
		{1, 3e9, 0}, {55, 1e13, 0}, {1_000_000, 1e9, 0}, {999_999_937, 1e9, 0}, {1_000_000_000, 1e9, 0}, {3_000_000_000_001, 1e9, 0},
		{1e18, 86400e9, 0}, {1e18 - 1, 86400e9, 1e-8}, {1e18, 1e9, 3e-4}, {1<<63 - 1, 1e9, 3e-3},
	} {
		r := newRate(tt.events, tt.per)
		exact := float64(tt.per) / 1000 / float64(tt.events)
		got := float64(r.num) / float64(r.base)
		if off := (got - exact) / exact; off > tt.most+1e-15 || off < -1e-15 {
			t.Errorf("%d per %d ns: T is off by %g, want at most %g", tt.events, tt.per, off, tt.most)
		}
	}
}
