package plans_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

// perYear returns a bucket that refills too slowly for a test to notice.
func perYear(n int64) stint.Limit { return stint.Limit{Events: n, Per: 365 * day} }

func TestForgottenUsageReturns(t *testing.T) {
	buckets := solo{limit: perYear(10)}
	buckets.run(t, "from the downgrade that forgot most", func(s *solo) {
		s.use(perYear(1000), 300)
		s.lowerTo(perYear(100))
		s.use(perYear(500), 200)
		s.lowerTo(perYear(100))
		s.name(perYear(1000))
		s.expectUsed(500)
	})
	buckets.run(t, "to a bucket with a shorter period", func(s *solo) {
		s.use(perYear(1000), 800)
		s.lowerTo(perYear(100))
		s.name(stint.PerDay(900))
		s.expectUsed(800)
	})
	buckets.run(t, "not if it was refunded during a suspension", func(s *solo) {
		s.use(perYear(1000), 800)
		s.name(stint.Blocked())
		_, err := s.calls.Return(s.Context(), soloKey, 700)
		s.must(err)
		s.name(perYear(500))
		s.expectUsed(100)
	})

	windows := solo{limit: stint.PerHour(10).WithAlgorithm(stint.FixedWindow)}
	windows.run(t, "from a shorter window that has followed a suspension", func(s *solo) {
		s.use(stint.PerHour(50), 40)
		s.name(stint.Blocked())
		s.name(stint.PerMinute(45))
		time.Sleep(2 * time.Minute)
		s.expectUsed(0)
		s.name(stint.PerHour(50))
		s.expectUsed(40)
	})
}

// A suspension's override ends after days, and the key's bucket then refills at the limit's rate.
func TestUsageOutlastsTheOverrideOfASuspension(t *testing.T) {
	rate := stint.PerSecond(10).WithName("calls")
	suspend := func(s *solo) {
		s.use(perYear(50), 40)
		s.name(stint.Blocked())
		s.must(s.calls.RemoveOverride(s.Context(), soloKey))
		time.Sleep(10 * time.Second)
		s.expectUsed(0)
	}
	solo{limit: stint.Unlimited()}.run(t, "after the limit has got a rate", func(s *solo) {
		s.must(s.node.SetLimit(rate))
		suspend(s)
		s.name(perYear(50))
		s.expectUsed(40)
	})
	solo{limit: rate}.run(t, "after the limit has been switched off", func(s *solo) {
		suspend(s)
		s.must(s.node.SetLimit(stint.Unlimited().WithName(rate.Name)))
		s.name(perYear(50))
		s.expectUsed(40)
	})
}

// Without gossip, the replica's first billing day may have been outdated, and the quota may have renewed since.
func TestUsageReturnsUnderAnotherBillingDay(t *testing.T) {
	play := func(s *solo) {
		s.use(perMonth(50, 15), 40)
		s.lowerTo(perCalendarDay(1))
		s.sleepPastMidnight()
		s.name(perMonth(50, 7))
	}
	solo{limit: perMonth(10, 0)}.run(t, "in memory", func(s *solo) {
		play(s)
		s.expectUsed(40)
	})
	solo{limit: perMonth(10, 0), redis: redistest.Start(t).VirtualClient()}.run(t, "not without gossip", func(s *solo) {
		play(s)
		s.expectUsed(0)
	})
}

func TestRestoringUsageInRedis(t *testing.T) {
	buckets := solo{limit: perYear(10), redis: redistest.Start(t).VirtualClient()}
	buckets.run(t, "charges nothing if the usage cannot be read", func(s *solo) {
		s.use(perYear(1000), 800)
		s.lowerTo(perYear(700))
		s.store.failDuring(countRecord, func() { s.name(perYear(1000)) })
		time.Sleep(15 * time.Second)
		if got, err := s.calls.Usage(s.Context(), soloKey); err != nil || got.Used > 800 {
			s.Errorf("got %+v and %v, want at most 800 used", got, err)
		}
	})
	buckets.run(t, "looks for no reset if nothing is missing", func(s *solo) {
		s.use(perYear(1000), 800)
		s.lowerTo(perYear(700))
		_, err := s.calls.Charge(s.Context(), soloKey, 100)
		s.must(err)
		s.must(s.calls.SetOverride(s.Context(), soloKey, perYear(1000), time.Time{}))
		s.expectUsed(800)
		if got := s.store.countDuring(resetRecord, func() { s.name(perYear(1000)) }); got != 0 {
			s.Errorf("got %d calls for the mark of a reset, want 0", got)
		}
	})
}

// A replica checks for a crossing reset shortly after it has restored usage. The program may have closed its client by then.
func TestStoppedReplicaRefundsNoRestoredUsage(t *testing.T) {
	redis := &watchedRedis{VirtualClient: redistest.Start(t).VirtualClient()}
	nodetest.Run(t, func(r *nodetest.Rig) {
		store, err := strict.New(redis, nil)
		if err != nil {
			r.Fatal(err)
		}
		open := func(host int) *stint.Node {
			cfg := r.Config(host)
			cfg.Strict, cfg.SyncInterval = store, time.Second // the check then follows the stop
			return r.Open(cfg)
		}
		node := open(0)
		r.AwaitCluster(node, open(1))

		calls := node.Limiter(perYear(10).WithName("calls").WithMode(stint.Strict))
		calls.WithPlan(perYear(1000)).AllowN("acme", 800)
		calls.WithPlan(perYear(790)).Peek("acme")
		calls.WithPlan(perYear(1000)).Peek("acme")
		if _, err := calls.Reset(r.Context(), "acme"); err != nil {
			r.Fatal(err)
		}
		node.Stop()
		if got := redis.countDuring(countRecord, func() { time.Sleep(3 * time.Second) }); got != 0 {
			r.Errorf("got %d calls after the replica had stopped, want 0", got)
		}
	})
}
