package takertest

import (
	"time"

	"github.com/stint-go/stint"
)

// table is a bucket's answers in numbers.
func table(r *Rig) {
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
		{"a look at a fresh key", ten, 0, 0, true, 10, 0, 0},
		{"a look", ten, 4, 0, true, 6, 0, 4 * event},
		{"burst apart from the rate", ten.WithBurst(20), 15, 5, true, 0, 0, 20 * event},
		{"beyond that burst", ten.WithBurst(20), 15, 6, false, 5, event, 15 * event},
		{"burst below the rate", ten.WithBurst(4), 4, 1, false, 0, event, 4 * event},
		{"seven in a time that seven does not divide", stint.Limit{Name: "ten", Events: 7, Per: 1000 * time.Hour, Mode: r.Mode}, 7, 1, false, 0, 142*time.Hour + 51*time.Minute + 25*time.Second + 714285715, 1000 * time.Hour},
	}
	for _, row := range rows {
		key := r.key() + row.name
		r.set(row.limit)
		since := time.Now()
		if row.before > 0 {
			r.take(key, row.limit, row.before)
		}
		d := r.take(key, row.limit, row.n)
		if d.OK != row.ok || d.Remaining != row.remaining {
			r.Errorf("%s: got %+v, want %v and %d", row.name, d, row.ok, row.remaining)
		}
		r.about(row.name+": RetryAfter", d.RetryAfter, row.retry, since)
		r.about(row.name+": ResetAfter", d.ResetAfter, row.reset, since)
	}
}

// neverRises is case 8: within one fixed window what remains never rises.
func neverRises(r *Rig) {
	l := stint.Limit{Name: "quick", Events: 5, Per: 200 * time.Millisecond, Algorithm: stint.FixedWindow, Mode: r.Mode}
	taker := r.Takers[0]
	var last stint.Decision
	var asked time.Time
	refused, windows := 0, 0
	for start := time.Now(); time.Since(start) < 3*l.Per; {
		before := time.Now()
		d, err := taker.Take(bg, r.key(), l, 1)
		r.must(err)
		r.sane(d, l, 1)
		if d.Remaining > last.Remaining && !asked.IsZero() {
			windows++ // another one must have begun: the last began to end at asked + ResetAfter
			if time.Since(asked) < last.ResetAfter-r.Grain {
				r.Errorf("%d remained, to be reset after %v; %v later %d do", last.Remaining, last.ResetAfter, time.Since(asked), d.Remaining)
			}
		}
		if !d.OK {
			refused++
		}
		last, asked = d, before
		r.pause(10 * time.Millisecond)
	}
	if windows == 0 || refused == 0 {
		r.Errorf("%d windows began and %d takes were refused: this shows nothing", windows, refused)
	}
}

// calendar is case 12: a day, a week and a month end at local midnight.
func calendar(r *Rig) {
	for _, zone := range []string{"", "Europe/Paris", "America/New_York", "Asia/Kathmandu"} {
		place, err := time.LoadLocation(zone)
		r.must(err)
		y, m, d := time.Now().In(place).Date()
		today := time.Date(y, m, d, 0, 0, 0, 0, place)
		ends := map[stint.Calendar]time.Time{
			stint.CalendarDay:   today.AddDate(0, 0, 1),
			stint.CalendarWeek:  today.AddDate(0, 0, 7-(int(today.Weekday())+6)%7),
			stint.CalendarMonth: time.Date(y, m+1, 1, 0, 0, 0, 0, place),
		}
		for c, end := range ends {
			l := stint.Limit{Name: c.String() + zone, Events: 100, Mode: r.Mode}.WithCalendar(c, zone)
			since := time.Now()
			if left := time.Until(end); left < time.Minute {
				r.Logf("%s in %s ends in %v: not now", c, zone, left)
				continue
			}
			r.take(r.key(), l, 100)
			d := r.take(r.key(), l, 1)
			if d.OK || d.Remaining != 0 {
				r.Errorf("%s: got %+v of 101", l, d)
			}
			r.about(l.String()+": RetryAfter", d.RetryAfter, end.Sub(since), since)
			r.about(l.String()+": ResetAfter", d.ResetAfter, end.Sub(since), since)
		}
	}
}

// fractions is case 30: rates that are no whole numbers.
func fractions(r *Rig) {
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
		r.about(row.text, d.RetryAfter, row.retry, since)
	}
}

// queue is a leaky bucket's delays.
func queue(r *Rig) {
	l := stint.Limit{Name: "queue", Events: 10, Per: 1000 * time.Hour, Burst: 5, Algorithm: stint.LeakyBucket, Mode: r.Mode}
	since := time.Now()
	for i := range 5 {
		look, d := r.peek(r.key(), l, 1), r.take(r.key(), l, 1)
		if !d.OK {
			r.Fatalf("take %d: got %+v", i, d)
		}
		r.about("the delay foretold", look.Delay, time.Duration(i)*100*time.Hour, since)
		r.about("delay", d.Delay, time.Duration(i)*100*time.Hour, since)
	}
	if d := r.take(r.key(), l, 1); d.OK || d.Delay != 0 {
		r.Errorf("got %+v of a full queue", d)
	}
}
