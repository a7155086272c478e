package strict

import (
	"testing"

	"github.com/stint-go/stint"
)

func TestPlanCacheIsBoundedAndAdmitsNewLimits(t *testing.T) {
	var s Store
	l := stint.PerDay(0).WithName("api")
	for range 2*maxPlans + 10 {
		l.Events++
		if _, err := s.plan(l); err != nil {
			t.Fatal(err)
		}
	}
	size := 0
	for range s.plans.Range {
		size++
	}
	if _, cached := s.plans.Load(l); !cached || size > maxPlans {
		t.Errorf("%d plans, the latest cached: %v; want at most %d and true", size, cached, maxPlans)
	}
}
