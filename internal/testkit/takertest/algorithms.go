package takertest

import (
	"fmt"
	"time"

	"github.com/stint-go/stint"
)

// bucketDecisions checks a token bucket's decisions against known values.
func bucketDecisions(r *Rig) {
	ten := stint.Limit{Name: "ten", Events: 10, Per: 1000 * time.Hour, Mode: r.Mode} // 100 h an event
	const event = 100 * time.Hour
	rows := []struct {
		name      string
		limit     stint.Limit
		before, n int64
		ok        bool
		remaining int64
		retry     time.Duration
		reset     time.Duration
	}{
		{"first", ten, 0, 1, true, 9, 0, event},
		{"several", ten, 2, 3, true, 5, 0, 5 * event},
		{"the last", ten, 9, 1, true, 0, 0, 10 * event},
		{"one too many", ten, 10, 1, false, 0, event, 10 * event},
		{"three too many", ten, 8, 5, false, 2, 3 * event, 8 * event},
		{"peek at a fresh key", ten, 0, 0, true, 10, 0, 0},
		{"peek", ten, 4, 0, true, 6, 0, 4 * event},
		{"burst above the rate", ten.WithBurst(20), 15, 5, true, 0, 0, 20 * event},
		{"beyond that burst", ten.WithBurst(20), 15, 6, false, 5, event, 15 * event},
		{"burst below the rate", ten.WithBurst(4), 4, 1, false, 0, event, 4 * event},
		{"period not divisible by events", stint.Limit{Name: "ten", Events: 7, Per: 1000 * time.Hour, Mode: r.Mode}, 7, 1, false, 0, 142*time.Hour + 51*time.Minute + 25*time.Second + 714285715, 1000 * time.Hour},
	}
	for _, row := range rows {
		key := r.key() + row.name
		r.setLimit(row.limit)
		since := time.Now()
		if row.before > 0 {
			r.take(key, row.limit, row.before)
		}
		d := r.take(key, row.limit, row.n)
		if d.OK != row.ok || d.Remaining != row.remaining {
			r.Errorf("%s: got %+v, want %v and %d", row.name, d, row.ok, row.remaining)
		}
		r.checkCountdown(row.name+": RetryAfter", d.RetryAfter, row.retry, since)
		r.checkCountdown(row.name+": ResetAfter", d.ResetAfter, row.reset, since)
	}
}

// remainingNeverRises checks that Remaining never rises within a fixed window.
func remainingNeverRises(r *Rig) {
	l := stint.Limit{Name: "quick", Events: 5, Per: 200 * time.Millisecond, Algorithm: stint.FixedWindow, Mode: r.Mode}
	taker := r.Takers[0]
	var last stint.Decision
	var lastCall time.Time
	denied, windows := 0, 0
	for start := time.Now(); time.Since(start) < 3*l.Per; {
		before := time.Now()
		d, err := taker.Take(bg, r.key(), l, 1)
		r.must(err)
		r.checkInvariants(d, l, 1)
		if d.Remaining > last.Remaining && !lastCall.IsZero() {
			windows++ // a new window, which cannot start before lastCall + ResetAfter
			if time.Since(lastCall) < last.ResetAfter-r.Grain {
				r.Errorf("Remaining was %d with ResetAfter %v, but after %v it rose to %d", last.Remaining, last.ResetAfter, time.Since(lastCall), d.Remaining)
			}
		}
		if !d.OK {
			denied++
		}
		last, lastCall = d, before
		r.pause(10 * time.Millisecond)
	}
	if windows == 0 || denied == 0 {
		r.Errorf("%d windows began and %d takes were denied, want at least one of each", windows, denied)
	}
}

// calendar checks that days, weeks, months and billing periods end at local midnight.
func calendar(r *Rig) {
	for _, zone := range []string{"", "Europe/Paris", "America/New_York", "Asia/Kathmandu"} {
		loc, err := time.LoadLocation(zone)
		r.must(err)
		y, m, d := time.Now().In(loc).Date()
		today := time.Date(y, m, d, 0, 0, 0, 0, loc)
		ends := map[stint.Limit]time.Time{
			{Calendar: stint.CalendarDay}:   today.AddDate(0, 0, 1),
			{Calendar: stint.CalendarWeek}:  today.AddDate(0, 0, 7-(int(today.Weekday())+6)%7),
			{Calendar: stint.CalendarMonth}: time.Date(y, m+1, 1, 0, 0, 0, 0, loc),
		}
		for _, anchor := range []int{17, 31} {
			end := today.AddDate(0, 0, 1)
			for end.Day() != anchor && (end.Day() > anchor || end.AddDate(0, 0, 1).Day() != 1) {
				end = end.AddDate(0, 0, 1)
			}
			ends[stint.Limit{Calendar: stint.CalendarMonth, Anchor: anchor}] = end
		}
		for l, end := range ends {
			l.Events, l.Zone, l.Mode = 100, zone, r.Mode
			l.Name = fmt.Sprintf("%s%d%s", l.Calendar, l.Anchor, zone)
			since := time.Now()
			if left := time.Until(end); left < time.Minute {
				r.Logf("%s ends in %v: skipping", l, left)
				continue
			}
			r.take(r.key(), l, 100)
			d := r.take(r.key(), l, 1)
			if d.OK || d.Remaining != 0 {
				r.Errorf("%s: got %+v for event 101, want denied", l, d)
			}
			r.checkCountdown(l.String()+": RetryAfter", d.RetryAfter, end.Sub(since), since)
			r.checkCountdown(l.String()+": ResetAfter", d.ResetAfter, end.Sub(since), since)
		}
	}
}

// fractionalRates checks rates that are not whole numbers.
func fractionalRates(r *Rig) {
	for _, row := range []struct {
		text  string
		retry time.Duration
	}{
		{"1/3s", 3 * time.Second},
		{"11/2000s", 181_818_181_819}, // 0.0055/s
		{"3/10h burst=1", 12_000 * time.Second},
		{"1/8760h", 8760 * time.Hour},
	} {
		l, err := stint.ParseLimit(row.text)
		r.must(err)
		l = l.WithName("f" + row.text[:1] + row.text[2:3]).WithMode(r.Mode)
		since := time.Now()
		r.take(r.key(), l, max(l.Burst, 1))
		if l.Burst == 0 {
			r.take(r.key(), l, l.Events-1)
		}
		d := r.take(r.key(), l, 1)
		if d.OK {
			r.Errorf("%s: got %+v", l, d)
		}
		r.checkCountdown(row.text, d.RetryAfter, row.retry, since)
	}
}

// leakyBucketDelays checks the delays that a leaky bucket assigns.
func leakyBucketDelays(r *Rig) {
	l := stint.Limit{Name: "queue", Events: 10, Per: 1000 * time.Hour, Burst: 5, Algorithm: stint.LeakyBucket, Mode: r.Mode}
	since := time.Now()
	for i := range 5 {
		peeked, d := r.peek(r.key(), l, 1), r.take(r.key(), l, 1)
		if !d.OK {
			r.Fatalf("take %d: got %+v", i, d)
		}
		r.checkCountdown("peeked delay", peeked.Delay, time.Duration(i)*100*time.Hour, since)
		r.checkCountdown("delay", d.Delay, time.Duration(i)*100*time.Hour, since)
	}
	if d := r.take(r.key(), l, 1); d.OK || d.Delay != 0 {
		r.Errorf("got %+v for a full queue", d)
	}
}
