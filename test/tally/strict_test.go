package tally_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/strict"
)

// A layout is how the pods use Redis.
type layout struct {
	name   string
	gossip bool
	near   float64
}

var layouts = []layout{{"gossip", true, 0}, {"gossip and near", true, 0.8}, {"fleet", false, 0}, {"fleet with leases", false, 0.8}}

// A redisScenario is what happens to Redis and the pods under traffic.
type redisScenario struct {
	name  string
	exact bool // otherwise within 1 % with gossip, and reported without
	run   func(s *service, r *redis)
}

func threeTimes(state redisState, d time.Duration) func(*service, *redis) {
	return func(_ *service, r *redis) {
		for range 3 {
			r.fail(state, d)
			time.Sleep(2 * time.Second)
		}
	}
}

// replaceAll replaces the pods one by one.
func (s *service) replaceAll() {
	for _, old := range slices.Clone(s.pods) {
		s.start(1, time.Second)
		s.stop(old)
	}
	s.closing.Wait()
}

func (s *service) flush(r *redis) {
	s.history.record(everyAccount, "Redis loses its data")
	if err := r.Flush(); err != nil {
		s.Fatal(err)
	}
}

var redisScenarios = []redisScenario{
	{"deploy", true, func(s *service, _ *redis) { s.replaceAll() }},
	{"stalls", true, threeTimes(stalled, 300*time.Millisecond)},
	{"late replies", true, threeTimes(lateReplies, 300*time.Millisecond)},
	{"lost replies", false, threeTimes(lostReplies, 300*time.Millisecond)},
	{"lost requests", false, threeTimes(lostRequests, 300*time.Millisecond)},
	{"outage", true, func(_ *service, r *redis) { r.fail(down, 5*time.Second) }},
	{"failover to a stale replica", false, func(_ *service, r *redis) {
		promote := r.snapshot()
		time.Sleep(6 * time.Second)
		r.set(down, 3*time.Second)
		time.Sleep(time.Second)
		promote()
	}},
	{"empty restart", false, func(s *service, r *redis) {
		r.set(down, 3*time.Second)
		time.Sleep(time.Second)
		s.flush(r)
	}},
	{"loss that no call notices", false, func(s *service, r *redis) { s.flush(r) }},
	{"deploy after an empty restart", false, func(s *service, r *redis) {
		r.set(down, time.Second)
		s.flush(r)
		time.Sleep(3 * time.Second)
		s.replaceAll()
	}},
	{"deploy during an outage", false, func(s *service, r *redis) {
		r.set(down, time.Hour)
		time.Sleep(2 * time.Second)
		s.replaceAll()
		r.set(up, 0)
	}},
	{"crash during an outage", false, func(s *service, r *redis) {
		r.set(down, 6*time.Second)
		time.Sleep(4 * time.Second)
		s.stop(s.pods[0]) // without gossip, only Close can report what a process loses
		s.closing.Wait()
		s.kill(s.pods[0])
		s.start(2, time.Second)
	}},
}

// TestStrict runs the tally on a real Redis that goes by virtual time, with and without gossip and the
// option near, through stalls, lost replies, failovers, empty restarts and deploys. With gossip, Redis
// must end within 1% of the tally. Without gossip, the nodes must report any loss.
func TestStrict(t *testing.T) {
	testkit.Long(t)
	for _, l := range testkit.Sample(t, 2, len(layouts), layouts) {
		t.Run(l.name, func(t *testing.T) {
			for _, scenario := range testkit.Sample(t, 1, 5, redisScenarios) {
				t.Run(scenario.name, func(t *testing.T) {
					r := startRedis(t)
					run(t, func(s *service) {
						s.useRedis(r, l)
						s.start(3, 0)
						time.Sleep(6 * time.Second)
						scenario.run(s, r)
						time.Sleep(6 * time.Second)
						s.checkRedis(l, scenario.exact)
					})
				})
			}
		})
	}
}

// useRedis makes all limits strict, and sends a third of the requests to two keys, which get leases.
func (s *service) useRedis(r *redis, l layout) {
	r.history = s.history
	s.interval, s.hotKeys, s.usesRedis = 25*time.Millisecond, 2, true
	s.limits = func(version int) []stint.Limit {
		all := limits(version)
		all[1] = stint.PerDay(1_000_000).WithAlgorithm(stint.SlidingLog).WithName("log")
		all[2].Per, all[2].Burst = time.Hour, 100_000
		for i := range all {
			all[i].Mode, all[i].Near = stint.Strict, l.near
			for k := range s.hotKeys { // a reset would refund other pods' leases as if they were usage
				s.mayReset(account{all[i].Name, keyName(k)})
			}
		}
		return all
	}
	s.configure = func(_ *pod, cfg *stint.Config) {
		store, err := strict.New(r, nil)
		if err != nil {
			s.Fatal(err)
		}
		if cfg.Strict = store; !l.gossip {
			cfg.Bind, cfg.Join, cfg.Transport = "", nil, nil
		}
	}
}

// checkRedis ends the traffic, and compares the counts in Redis with the tally.
func (s *service) checkRedis(l layout, exact bool) {
	for _, p := range s.pods {
		p.drain()
	}
	s.closing.Wait()
	time.Sleep(70 * time.Second) // the holds whose replies were lost expire
	if !s.tally.crashedAt.IsZero() {
		time.Sleep(10 * time.Minute) // for PartitionMemory, the pod may have made refunds that no peer knows
	}
	var total, over, under int64
	var example string
	var last account
	for i, limit := range s.limits(0) {
		for k := range keys {
			a := account{limit.Name, keyName(k)}
			if _, used := s.tally.used[a]; !used {
				continue
			}
			u, err := s.pods[k%len(s.pods)].limiters[i].Usage(context.Background(), a.key)
			if err != nil {
				s.Fatal(err)
			}
			least, most := s.tally.bounds(a)
			total, over, under = total+s.tally.used[a], over+max(u.Used-most, 0), under+max(least-u.Used, 0)
			if u.Used < least || u.Used > most {
				last = a
				example = fmt.Sprintf("%v has %d, want %d to %d", a, u.Used, least, most)
			}
		}
	}
	reported := s.lossReported.Load() || slices.ContainsFunc(s.pods, func(p *pod) bool { return slices.ContainsFunc(p.Problems(), isLoss) })
	result := fmt.Sprintf("of %d events, Redis has %d too many and %d too few; loss reported: %v; %s", total, over, under, reported, example)
	s.Log(result)
	switch {
	case total < 2000:
		s.Errorf("too little traffic")
	case exact && (over > 0 || under > 0 || reported):
		s.Errorf("want exact counts and no problem")
	case l.gossip && over+under > total/100:
		s.Errorf("want an error of at most 1 %%")
	case !l.gossip && (over > total/100 || under > 0 && !reported):
		s.Errorf("want at most 1 %% too many, and any loss reported")
	}
	if s.Failed() {
		s.Logf("history:\n%s", s.history.of(last))
	}
}
