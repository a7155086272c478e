package plans_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
)

// The plans of "Give all plans the same period" in docs/reference/quotas.md.
var twoPeriods = &product{limit: perMonth(500, 0).WithName("two-periods"), paid: stint.Limit{Events: 200, Calendar: stint.CalendarDay}}

var allReplicas = []int{0, 1, 2}

// visit asks for 600 events of twoPeriods within seconds, and returns how many were allowed.
// Its requests take the replicas and the plans in turn.
func (s *service) visit(id string, on []int, plans ...stint.Limit) (allowed int64) {
	const requests, cost = 12, 50
	for i := range requests {
		if !s.send(customer{product: twoPeriods, id: id}, plans[i%len(plans)], on[i%len(on)], request, cost).denied {
			allowed += cost
		}
		s.Sync()
	}
	return allowed
}

// A request from a stale session looks like the first one after a payment, so serving it must not renew the month.
func TestPeriodsInTurnGainNothing(t *testing.T) {
	monthly, daily := twoPeriods.limit, twoPeriods.paid
	inEachSetup(t, []*product{twoPeriods}, func(s *service) {
		s.idleUntil(time.Now())
		spent := []string{"same replica", "other replica", "new replicas"}
		for _, id := range spent {
			s.visit(id, allReplicas, monthly)
		}
		if got := s.visit("alternating", allReplicas, monthly, daily); got != 500 {
			s.Errorf("alternating plans: %d allowed, want 500", got)
		}

		s.idleUntil(time.Now().Add(7 * day))
		for _, id := range spent {
			s.send(customer{product: twoPeriods, id: id}, daily, 0, request, 1)
		}
		s.Sync()
		expectNothing := func(id string, on []int) {
			if got := s.visit(id, on, monthly); got != 0 {
				s.Errorf("%s, after one request on the daily plan: %d allowed, want 0", id, got)
			}
		}
		expectNothing("same replica", []int{0})
		expectNothing("other replica", []int{1})
		s.deploy()
		expectNothing("new replicas", allReplicas)
	})
}

// A customer spends the month's quota, pays a week later, and then visits once a day. The service is deployed daily.
// Only 200 a day is right. The other results are those that the manual warns of, so a cure must change that page too.
func TestMoveToAShorterPeriod(t *testing.T) {
	testkit.Long(t)
	inEachSetup(t, []*product{twoPeriods}, func(s *service) {
		want := map[string][]int64{"reset": {200, 200, 200, 200}, "not reset": {0, 0, 200, 200}}
		if !s.gossip { // each new replica starts from the free plan, and takes the paid one for a downgrade
			want = map[string][]int64{"reset": {500, 0, 0, 0}, "not reset": {0, 0, 0, 0}}
		}

		start := time.Now().Add(12 * time.Hour)
		s.idleUntil(start)
		for id := range want {
			s.visit(id, allReplicas, twoPeriods.limit)
		}
		got := make(map[string][]int64)
		for days := range time.Duration(4) {
			s.idleUntil(start.Add((7 + days) * day))
			s.deploy()
			if days == 0 {
				s.send(customer{product: twoPeriods, id: "reset"}, twoPeriods.paid, 0, reset, 0)
				s.Sync()
			}
			for id := range want {
				got[id] = append(got[id], s.visit(id, allReplicas, twoPeriods.paid))
			}
		}
		for id := range want {
			if !slices.Equal(got[id], want[id]) {
				s.Errorf("%s: got %v on four days, want %v", id, got[id], want[id])
			}
		}
	})
}
