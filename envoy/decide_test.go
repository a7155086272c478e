package envoy_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/envoy"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

// distantRedis delays each script, in virtual time.
type distantRedis struct {
	*redistest.VirtualClient
	delay atomic.Int64
}

func (r *distantRedis) Eval(ctx context.Context, script string, keys, args []string) (string, error) {
	select {
	case <-time.After(time.Duration(r.delay.Load())):
		return r.VirtualClient.Eval(ctx, script, keys, args)
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

func withRedis(t *testing.T, o envoy.Options, f func(c *serviceCluster, redis *distantRedis)) {
	if testing.Short() {
		t.Skip("needs Redis")
	}
	redis := &distantRedis{VirtualClient: redistest.Start(t).VirtualClient()}
	nodetest.Run(t, func(r *nodetest.Rig) {
		store, err := strict.New(redis, nil)
		noError(r.T, err)
		o.Mode = stint.Strict
		f(newServiceCluster(r, o, r.Open(stint.Config{Strict: store, MaxKeys: nodetest.MaxKeys})), redis)
	})
}

// passes sends a request with Envoy's default deadline. Like Envoy, it passes if there is no timely answer.
func (c *serviceCluster) passes(hits uint32, all ...*descriptor) bool {
	ctx, cancel := context.WithTimeout(c.Context(), 20*time.Millisecond)
	defer cancel()
	req := requestOf(all...)
	req.HitsAddend = hits
	res, err := c.services[0].ShouldRateLimit(ctx, req)
	return err != nil || ctx.Err() != nil || res.OverallCode == rlsv3.RateLimitResponse_OK
}

func TestCostOfRequestIsCounted(t *testing.T) {
	test := func(c *serviceCluster) {
		for i, rule := range []string{hourly("a", 1000), inSyntax("a", "1000/day")} {
			c.load(rule)
			passed, d := 0, desc("a", fmt.Sprint(i))
			for range 10 {
				if c.passes(0, d) {
					passed++
					c.passes(600, d)
				}
			}
			if passed != 2 {
				c.Errorf("%s: %d requests passed, want 2", rule, passed)
			}
		}
	}
	inClusters(t, test)
	withRedis(t, envoy.Options{}, func(c *serviceCluster, _ *distantRedis) { test(c) })
}

func TestSlowRedisStillLimits(t *testing.T) {
	withRedis(t, envoy.Options{}, func(c *serviceCluster, redis *distantRedis) {
		c.load(hourly("a", 5), hourly("b", 5))
		c.passes(5, desc("a", "x"))
		redis.delay.Store(int64(30 * time.Millisecond))
		for i := range 20 {
			all := [][]*descriptor{
				{desc("a", "x")},
				{costing(desc("a", "x"), 0)},
				{costing(desc("a", "x"), 3), desc("b", "x")},
				{costing(desc("b", "x"), -1), desc("a", "x")},
			}[i%4]
			if c.passes(0, all...) {
				c.Errorf("request %d passed", i)
			}
		}
	})
}

func TestCostIsCountedAfterTheDeadline(t *testing.T) {
	test := func(c *serviceCluster) {
		c.load(hourly("a", 100))
		ctx, cancel := context.WithTimeout(c.Context(), 0)
		defer cancel()
		for i := range 6 {
			_, err := c.services[0].ShouldRateLimit(ctx, requestOf(costing(desc("a", fmt.Sprint(i)), 7)))
			noError(c.T, err)
			time.Sleep(2 * time.Second)
			c.expect("93", costing(desc("a", fmt.Sprint(i)), 0))
		}
	}
	inClusters(t, test)
	withRedis(t, envoy.Options{}, func(c *serviceCluster, _ *distantRedis) { test(c) })
}

func TestOneRoundTrip(t *testing.T) {
	withRedis(t, envoy.Options{}, func(c *serviceCluster, redis *distantRedis) {
		const roundTrip = 5 * time.Millisecond
		c.load(hourly("a", 10), hourly("s", 1)+", shadow_mode: true", hourly("q", 1)+", quota_mode: true", inSyntax("c", "10/day"))
		c.expect("0 0 0", costing(desc("a", "full"), 10), desc("s", "full"), desc("q", "full"))
		redis.delay.Store(int64(roundTrip))
		for want, all := range map[string][]*descriptor{
			"9 9 9 9":   {desc("a", "1"), desc("a", "2"), desc("a", "3"), desc("c", "1")},
			"10 10 10":  {costing(desc("a", "4"), 0), costing(desc("a", "5"), 0), costing(desc("c", "2"), 0)},
			"10 7 9":    {costing(desc("a", "6"), 0), costing(desc("a", "7"), 3), desc("a", "8")},
			"0 9":       {desc("s", "full"), desc("a", "9")},
			"over 0":    {desc("q", "full"), desc("q", "1")},
			"over 6":    {costing(desc("a", "full"), 4), costing(desc("a", "10"), 4)},
			"over over": {costing(desc("a", "full"), 0), limitedTo(desc("b", "1"), 0)},
			"over":      {desc("a", "full")},
		} {
			start := time.Now()
			if got := outcome(c.T, c.services[0], all...); got != want || time.Since(start) != roundTrip {
				c.Errorf("got %q after %v, want %q after %v", got, time.Since(start), want, roundTrip)
			}
		}
	})
}

func TestStrictRequestsMatchModel(t *testing.T) {
	testkit.Long(t)
	for _, o := range []envoy.Options{{}, {ShadowMode: true}, {QuotaMode: true}, {StopWhenOverLimit: true}} {
		withRedis(t, o, func(c *serviceCluster, _ *distantRedis) {
			for seed := range testkit.Seeds(c.T, testkit.Size(1, 4, 20)) {
				c.compareWithModel(o, seed)
			}
		})
	}
}

// describe returns the first status of a request.
func describe(t *testing.T, s *envoy.Service, d *descriptor) string {
	res, err := s.ShouldRateLimit(t.Context(), requestOf(d))
	noError(t, err)
	st := res.Statuses[0]
	return fmt.Sprintf("%d of %d/%v for %v", st.LimitRemaining, st.CurrentLimit.RequestsPerUnit, st.CurrentLimit.Unit, st.DurationUntilReset.AsDuration())
}

func TestFiguresComeFromTheDecision(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		node := r.Standalone()
		s := startService(r.T, node, envoy.Options{}, configOf(r.T, hourly("a", 5), inSyntax("c", "5/h algorithm=fixed-window")))
		for _, l := range node.Limits() {
			switch limiter := node.Limiter(l); {
			case l.Name == "envoy:hour:5":
				noError(r.T, limiter.Ban(r.Context(), "d|a|banned|", 3*time.Hour))
				noError(r.T, limiter.SetOverride(r.Context(), "d|a|less|", stint.PerHour(2), time.Time{}))
			case strings.HasPrefix(l.Name, "envoy:d.c:"):
				noError(r.T, limiter.SetOverride(r.Context(), "d|c|more|", stint.PerHour(50), time.Time{}))
			}
		}
		for want, d := range map[string]*descriptor{
			"0 of 5/HOUR for 3h0m0s":   desc("a", "banned"),
			"1 of 2/HOUR for 1h0m0s":   desc("a", "less"),
			"49 of 50/HOUR for 1h0m0s": desc("c", "more"),
		} {
			if got := describe(r.T, s, d); got != want {
				r.Errorf("got %s, want %s", got, want)
			}
		}
	})
}

func TestCalendarMonths(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) { // on 1 January
		s := startService(r.T, r.Standalone(), envoy.Options{CalendarMonths: true}, configOf(r.T, "key: a, rate_limit: {unit: month, requests_per_unit: 5}"))
		for cost := range int64(2) {
			if got, want := describe(r.T, s, costing(desc("a", "x"), cost)), fmt.Sprint(5-cost, " of 5/MONTH for 744h0m0s"); got != want {
				r.Errorf("got %s, want %s", got, want)
			}
		}
	})
}

func TestRuleWithoutCountWarns(t *testing.T) {
	warnings := configOf(t, hourly("a", 0), "key: b, rate_limit: {unit: minute}", "key: c, rate_limit: {unlimited: true}",
		"key: e, rate_limit: {unit: minute, requests_per_unit: null}").Warnings()
	if len(warnings) != 2 || warnings[0].Line != 4 || warnings[1].Line != 6 {
		t.Errorf("got %v, want warnings for lines 4 and 6", warnings)
	}
}

func TestCredentialsStayOutOfTopDenied(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		node := r.Standalone()
		s := startService(r.T, node, envoy.Options{}, configOf(r.T, hourly("api_key", 1), inSyntax("x-api-key", "1/h"), hourly("user", 2)))
		for range 4 {
			for _, d := range []*descriptor{
				desc("api_key", "sk_live"), desc("x-api-key", "sk_live"), limitedTo(desc("token", "sk_live"), 3), desc("user", "ann"),
			} {
				outcome(r.T, s, d)
			}
		}
		top := node.TopDenied(10)
		if text := fmt.Sprint(top); len(top) != 4 || strings.Contains(text, "sk_live") || !strings.Contains(text, "ann") {
			r.Errorf("got %v", top)
		}
	})
}

func TestRefundReachesSlowRedis(t *testing.T) {
	withRedis(t, envoy.Options{}, func(c *serviceCluster, redis *distantRedis) {
		c.load(hourly("a", 10))
		c.expect("2", costing(desc("a", "x"), 8))
		redis.delay.Store(int64(10 * time.Millisecond)) // Envoy's deadline leaves time for one round trip
		c.passes(0, costing(desc("a", "x"), -5))
		time.Sleep(time.Second)
		c.expect("7", costing(desc("a", "x"), 0))
	})
}

func TestDifferingRulesAreAProblem(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes := r.Cluster(3)
		c := newServiceCluster(r, envoy.Options{}, nodes[:2]...) // the last has no rules
		a, b := hourly("a", 5), hourly("b", 6)
		c.load(a, b)
		expect := func(n *stint.Node, section string) {
			r.Helper()
			r.Sync()
			got := n.Problems()
			found := len(got) == 1 && got[0].Kind == stint.ProblemRules && strings.HasSuffix(got[0].Cause, "in: "+section)
			if section == "" && len(got) > 0 || section != "" && !found {
				r.Errorf("%s has %+v, want a difference in %q", n.Name(), got, section)
			}
		}
		for _, tt := range []struct {
			rules   []string
			section string
		}{
			{[]string{b, a}, ""},
			{[]string{a, hourly("b", 7)}, "domain/d"},
			{[]string{a, b + ", shadow_mode: true"}, "domain/d"},
			{[]string{a, notCountingDenied(b)}, "domain/d"},
			{[]string{a, b, "key: a, value: exempt"}, "domain/d"},
			{[]string{a, b}, ""},
		} {
			noError(r.T, c.services[1].SetConfig(configOf(r.T, tt.rules...)))
			expect(nodes[0], tt.section)
			expect(nodes[2], "")
		}
		startService(r.T, nodes[1], envoy.Options{ShadowMode: true}, configOf(r.T, a, b))
		expect(nodes[0], "options")
	})
}

// The example at the top of decide.go holds in every mode.
func TestWorkedExample(t *testing.T) {
	test := func(c *serviceCluster) {
		a := func() *descriptor { return desc("a", "x") }
		b := func() *descriptor { return desc("b", "x") }
		c.load(hourly("a", 10), hourly("b", 2))
		c.expect("9 1", a(), b())
		c.expect("9 1 over", a(), b(), b())
		c.expect("6 over", costing(a(), 3), costing(b(), 3))
		c.expect("0 1", b(), costing(b(), -3))
		c.expect("6 over", costing(a(), 0), costing(b(), 0))
	}
	inClusters(t, test)
	withRedis(t, envoy.Options{}, func(c *serviceCluster, _ *distantRedis) { test(c) })
}
