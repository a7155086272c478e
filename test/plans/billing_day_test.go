package plans_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit/redistest"
)

// Without gossip, a request for a lower plan with another billing day shows that the request or the replica is stale.
func TestNewBillingDayWithoutGossip(t *testing.T) {
	free, paid, moved := perMonth(40, 0), perMonth(50, 15), perMonth(30, 7)
	monthly := solo{limit: free, redis: redistest.Start(t).VirtualClient()}

	monthly.run(t, "waits if the replica has just served the key", func(s *solo) {
		s.use(paid, 20)
		s.name(moved)
		s.expectQuota(paid.Events)
		s.lowerTo(moved)
	})
	monthly.run(t, "applies at once after a day", func(s *solo) {
		s.use(paid, 20)
		s.restartAfter(day + time.Second)
		s.expectQuota(paid.Events)
		s.name(moved)
		s.expectQuota(moved.Events)
	})
	monthly.run(t, "applies at once after a day, even in an outage", func(s *solo) {
		s.use(paid, 20)
		s.restartAfter(day + time.Second)
		s.store.failDuring(anyRecord, func() { s.name(moved) })
		s.expectQuota(moved.Events)
	})
	monthly.run(t, "waits after a day if it is the default plan's", func(s *solo) {
		s.use(paid, 20)
		s.restartAfter(day + time.Second)
		s.name(free)
		s.expectQuota(paid.Events)
	})
	monthly.run(t, "applies at once if the key has just lost its override", func(s *solo) {
		s.name(paid)
		s.use(free, 20)
		s.name(moved)
		s.expectQuota(moved.Events)
	})
	monthly.run(t, "costs an upgrade no search for a reset", func(s *solo) {
		s.use(moved, 20)
		if got := s.store.countDuring(resetRecord, func() { s.name(paid) }); got != 0 {
			s.Errorf("got %d calls for the mark of a reset, want 0", got)
		}
	})
	monthly.run(t, "is the only downgrade that waits for an outage to end", func(s *solo) {
		s.use(perMonth(50, 0), 20)
		s.store.failDuring(anyRecord, func() { s.lowerTo(perCalendarDay(1)) })
	})
}
