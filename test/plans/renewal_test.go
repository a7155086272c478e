package plans_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

func perCalendarDay(n int64) stint.Limit { return stint.Limit{Events: n, Calendar: stint.CalendarDay} }

// A move from either monthly plan to the daily one renews a key.
var (
	freeMonth, paidMonth = perMonth(500, 0), perMonth(1000, 0)
	paidDay              = perCalendarDay(200)
)

func TestRenewal(t *testing.T) {
	monthly := solo{limit: freeMonth}
	monthly.run(t, "clears a large debt", func(s *solo) {
		_, err := s.calls.Charge(s.Context(), soloKey, 1500)
		s.must(err)
		s.use(paidDay, 1)
		s.expectUsed(1)
	})
	monthly.run(t, "is an ordinary downgrade for the rest of the day", func(s *solo) {
		s.use(paidDay, 1)
		s.use(paidMonth, 400)
		s.name(paidDay)
		s.expectQuota(paidMonth.Events)
		s.expectUsed(401)
	})
	monthly.run(t, "is possible again the next day", func(s *solo) {
		s.name(paidDay)
		s.use(paidMonth, 400)
		s.sleepPastMidnight()
		s.use(paidDay, 1)
		s.expectUsed(1)
	})
	monthly.run(t, "to an invalid plan starts no downgrade", func(s *solo) {
		invalid := paidDay.WithMode(stint.Local)
		s.use(invalid, 400)
		s.name(invalid)
		if own, _, found := s.calls.RegularOverride(soloKey); found {
			s.Errorf("got the override %+v, want none", own)
		}
	})

	solo{limit: freeMonth, maxOverrides: 1}.run(t, "happens only once at MaxOverrides too", func(s *solo) {
		s.use(paidDay, 200)
		s.name(paidMonth)
		s.name(paidDay)
		s.expectUsed(200)
	})

	daily := solo{limit: paidDay}
	daily.run(t, "is not for the default plan", func(s *solo) {
		s.use(paidMonth, 400)
		s.name(paidDay)
		s.expectUsed(400)
	})
	daily.run(t, "is not used up by the default plan", func(s *solo) {
		s.use(paidDay, 1)
		s.use(paidMonth, 400)
		s.use(perCalendarDay(300), 1)
		s.expectUsed(1)
	})
}

func TestReturnToALongerPeriod(t *testing.T) {
	monthly := solo{limit: freeMonth}
	monthly.run(t, "waits after a renewal, even without usage", func(s *solo) {
		s.name(paidDay)
		s.name(freeMonth)
		s.expectQuota(paidDay.Events)
	})
	monthly.run(t, "does not wait on a day without usage", func(s *solo) {
		s.use(paidDay, 1)
		s.sleepPastMidnight()
		s.name(paidDay)
		s.name(freeMonth)
		s.expectQuota(freeMonth.Events)
	})
	monthly.run(t, "does not wait for a paid plan", func(s *solo) {
		s.use(paidDay, 1)
		s.name(paidMonth)
		s.expectQuota(paidMonth.Events)
	})
	monthly.run(t, "does not wait for usage of a temporary monthly rate", func(s *solo) {
		s.must(s.calls.SetOverride(s.Context(), soloKey, paidDay, time.Time{}))
		s.must(s.calls.SetTemporaryOverride(s.Context(), soloKey, paidMonth, time.Now().Add(time.Second)))
		s.use(paidDay, 1)
		s.name(freeMonth)
		time.Sleep(2 * time.Second)
		s.expectQuota(freeMonth.Events)
	})
	solo{limit: freeMonth, maxOverrides: 1}.run(t, "waits at MaxOverrides too", func(s *solo) {
		s.must(s.calls.SetOverride(s.Context(), soloKey, paidDay, time.Time{}))
		s.use(paidDay, 1)
		s.name(freeMonth)
		s.expectQuota(paidDay.Events)
	})
}

func TestRenewalWithoutGossip(t *testing.T) {
	monthly := solo{limit: freeMonth, redis: redistest.Start(t).VirtualClient()}
	monthly.run(t, "costs later requests no call", func(s *solo) {
		s.use(paidDay, 1)
		if got := s.store.countDuring(renewedRecord, func() { s.use(paidDay, 1) }); got != 0 {
			s.Errorf("got %d calls for the flag, want 0", got)
		}
	})
	monthly.run(t, "resets only a key that has usage", func(s *solo) {
		if got := s.store.countDuring(resetRecord, func() { s.name(paidDay) }); got != 0 {
			s.Errorf("got %d calls for the mark of a reset, want 0", got)
		}
	})
	for name, record := range map[string]string{"flag": renewedRecord, "usage": countRecord} {
		monthly.run(t, "waits until the "+name+" can be read", func(s *solo) {
			s.use(paidMonth, 400)
			s.store.failDuring(record, func() { s.name(paidDay) })
			s.expectQuota(paidMonth.Events)
			s.expectUsed(400)

			s.use(paidDay, 1)
			s.expectUsed(1)
		})
	}
	monthly.run(t, "does not replace a larger month", func(s *solo) {
		s.use(perMonth(10_000, 0), 2500)
		s.name(paidDay)
		s.expectQuota(10_000)
	})
}
