package plans_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// Another change of the override arrives while a change of plan reads the key's usage.
func TestOverlappingChanges(t *testing.T) {
	buckets := solo{limit: perYear(10), redis: redistest.Start(t).VirtualClient()}
	buckets.run(t, "an upgrade does not give way", func(s *solo) {
		s.use(perYear(100), 80)
		s.store.overlapNextCall(func() {
			if err := s.calls.SetOverride(s.Context(), soloKey, perYear(200), time.Time{}); err != nil {
				s.Error(err)
			}
		})
		if got := s.calls.WithPlan(stint.Unlimited()).LimitFor(soloKey); got.Algorithm != stint.Unmetered {
			s.Errorf("got the rate %v, want unlimited", got)
		}
	})
	buckets.run(t, "a downgrade that gives way undoes no refund", func(s *solo) {
		s.use(perYear(1000), 800)
		s.store.overlapNextCall(func() {
			if _, err := s.calls.WithPlan(perYear(2000)).Return(s.Context(), soloKey, 500); err != nil {
				s.Error(err)
			}
		})
		s.name(perYear(790))
		s.expectQuota(2000)
		s.expectUsed(300)
	})
}

// Only the daily renewal of an override that has time left may reach the key's owner later.
func TestOwnerLearnsOfARewrittenPlanAtOnce(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		limit, paid := stint.PerHour(50).WithName("calls").WithMode(stint.Owner), stint.PerHour(100)
		nodes := r.Cluster(2)
		here, there := nodes[0].Limiter(limit), nodes[1].Limiter(limit)
		r.Sync()

		var key string
		for customer := 0; key == ""; customer++ {
			if customer == 100 {
				r.Fatal("the other node owns none of the keys")
			}
			start := time.Now()
			if err := here.SetOverride(r.Context(), fmt.Sprint(customer), paid, start.Add(time.Hour)); err != nil {
				r.Fatal(err)
			}
			if time.Since(start) > 0 { // a round trip to the owner
				key = fmt.Sprint(customer)
			}
		}
		expectKnown := func(what string, plan stint.Limit) {
			_, before, _ := here.RegularOverride(key)
			here.WithPlan(plan).LimitFor(key)
			_, ours, _ := here.RegularOverride(key)
			if _, theirs, _ := there.RegularOverride(key); ours.Equal(before) || !theirs.Equal(ours) {
				r.Errorf("%s: the override's time went from %v to %v, and the owner has %v, want a write that it knows", what, before, ours, theirs)
			}
		}

		expectKnown("renewal of an override that is about to end", paid)
		here.AllowN(key, 100)
		expectKnown("dispute", limit)
		time.Sleep(time.Minute / 2)
		expectKnown("confirmation", paid)
	})
}

// The default plan needs no write, unless the replica may not have received the key's override yet.
func TestDefaultPlanOnAJoiningReplica(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		limit := stint.PerDay(10).WithName("calls").WithMode(stint.Shared)
		old := r.Cluster(1)[0]
		old.Limiter(limit).WithPlan(stint.PerDay(1000)).Peek("acme")
		r.Sync()

		joining := r.Open(r.Config(1))
		joining.Limiter(limit).WithPlan(limit).Peek("acme")
		r.AwaitCluster(old, joining)
		if got := old.LimitFor("acme", limit); got.Events != limit.Events {
			r.Errorf("got the rate %v, want the default plan", got)
		}
	})
}
