package plans_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/inside"
)

func TestDefaultPlanOfASwitchedOffLimit(t *testing.T) {
	free := stint.PerDay(100)
	solo{limit: free}.run(t, "follows the switch even in a dispute", func(s *solo) {
		s.name(stint.PerDay(20))
		s.name(stint.PerDay(10))
		s.must(s.node.SetLimit(stint.Unlimited().WithName("calls")))
		if got := s.calls.WithPlan(free).LimitFor(soloKey); got.Algorithm != stint.Unmetered {
			s.Errorf("got the rate %v, want unlimited", got)
		}
	})
	solo{limit: free}.run(t, "does not suspend a payer with a stale session", func(s *solo) {
		s.use(stint.PerDay(1000), 800)
		s.must(s.node.SetLimit(stint.Blocked().WithName("calls")))
		s.use(free, 1)
	})
}

func TestDisputeOverTheDefaultPlan(t *testing.T) {
	free := stint.PerDay(100)
	solo{limit: free}.run(t, "delays the next downgrade", func(s *solo) {
		s.name(stint.PerDay(20))
		s.name(stint.PerDay(10))
		s.name(free)
		s.name(stint.PerDay(10))
		s.expectQuota(free.Events)
	})
}

func TestSuspendedKeyShowsItsBan(t *testing.T) {
	solo{limit: stint.PerDay(100)}.run(t, "zero a day", func(s *solo) {
		s.must(s.calls.Ban(s.Context(), soloKey, time.Hour))
		if d := s.calls.WithPlan(stint.PerDay(0)).Allow(soloKey); d.OK || !d.Banned {
			s.Errorf("got %+v, want a denial that shows the ban", d)
		}
	})
}

func TestSharedPlanUnderADefaultOfZeroIsNoMistake(t *testing.T) {
	runAlone(t, func(c *trio, node *stint.Node) {
		node.Limiter(stint.PerDay(0).WithName("calls")).WithPlan(stint.PerDay(100).WithMode(stint.Shared)).Allow("acme")
		c.expectNoWarning()
	})
}

func TestPlanBesideATakeWithoutALimiter(t *testing.T) {
	solo{limit: stint.PerDay(100)}.run(t, "TakeAll", func(s *solo) {
		takes := []stint.Take{{Limiter: s.calls.WithPlan(stint.PerDay(1000)), Key: soloKey, N: 500}, {Limit: stint.PerDay(5), Key: "team"}}
		if ok, err := s.node.TakeAll(s.Context(), takes, make([]stint.Decision, len(takes))); !ok || err != nil {
			s.Errorf("got %v and %v, want both takes allowed", ok, err)
		}
		s.expectUsed(500)
	})
}

// The daemon asks about a limit from its rules, which no request may have defined yet.
func TestUndefinedLimitHasNoPlans(t *testing.T) {
	runAlone(t, func(c *trio, node *stint.Node) {
		if inside.Of(node).Budgets.HasPlans("calls") {
			c.Error("a limit that the node does not know has plans")
		}
	})
}
