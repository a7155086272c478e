package window

import "time"

// Period returns the length of a window in nanoseconds, or 0 with a calendar, and whether it slides.
func (l *Limit) Period() (per int64, sliding bool) { return l.per, l.sliding }

// Calendar returns the arguments of [NewCalendar] and [Limit.WithAnchor]. Without a calendar, unit
// is zero.
func (l *Limit) Calendar() (unit Calendar, zone *time.Location, anchor int) {
	return l.unit, l.zone, int(l.shift) + 1
}
