package tally_test

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
)

// In the default mode, a key has an owner under the small rate, and is shared under the large one.
var (
	smallRate = stint.Limit{Events: 1, Per: 30 * 24 * time.Hour, Burst: 100}
	largeRate = stint.Limit{Events: 1, Per: 30 * 24 * time.Hour, Burst: 800}
)

func defaultLimits(int) []stint.Limit {
	return []stint.Limit{smallRate.WithName("small"), largeRate.WithName("large")}
}

// changePlan sometimes sets or removes the plan of a key that is about to be used.
func (s *service) changePlan(l *stint.Limiter, key string, random *rand.Rand) {
	if random.IntN(8) > 0 {
		return
	}

	var err error
	a := account{l.Limit().Name, key}
	if i := random.IntN(3); i < 2 {
		plan := []stint.Limit{smallRate, largeRate}[i]
		err = l.SetOverride(context.Background(), key, plan, time.Time{})
		s.history.record(a, "override %v %v", a, plan)
	} else {
		err = l.RemoveOverride(context.Background(), key)
		s.history.record(a, "remove-override %v", a)
	}
	if err != nil {
		s.Errorf("%v: %v", a, err)
	}
}

// TestPlansInTheDefaultMode runs the scenarios while keys gain and lose their owners.
func TestPlansInTheDefaultMode(t *testing.T) {
	testkit.Long(t)
	for _, name := range testkit.Sample(t, 3, len(scenarios), slices.Sorted(maps.Keys(scenarios))) {
		t.Run(name, func(t *testing.T) {
			run(t, func(s *service) {
				c := scenarios[name]
				if c.setUp != nil {
					c.setUp(s)
				}
				s.limits, s.checked, s.plans = defaultLimits, defaultLimits(0), true
				if s.busy {
					s.interval *= 2 // so that no key exhausts the small rate
				}
				s.launch(4)
				c.run(s)
				s.check(time.Minute)
			})
		})
	}
}
