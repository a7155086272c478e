package envoy_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"

	"github.com/stint-go/stint/envoy"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

func inEveryMode(t *testing.T, f func(c *serviceCluster)) {
	inClusters(t, f)
	t.Run("strict", func(t *testing.T) {
		withRedis(t, envoy.Options{}, func(c *serviceCluster, _ *distantRedis) { f(c) })
	})
}

// retryAfter sends a request and returns Envoy's Retry-After, which is the longest reset of the
// statuses that are over. It returns 0 if the request is allowed.
func (c *serviceCluster) retryAfter(all ...*descriptor) (wait time.Duration) {
	res, err := c.services[c.turn%len(c.services)].ShouldRateLimit(c.Context(), requestOf(all...))
	noError(c.T, err)
	for _, st := range res.Statuses {
		if st.Code == rlsv3.RateLimitResponse_OVER_LIMIT {
			wait = max(wait, st.DurationUntilReset.AsDuration())
		}
	}
	return wait
}

func notCountingDenied(rule string) string {
	return strings.Replace(rule, "rate_limit: {", "rate_limit: {count_denied: false, ", 1)
}

func TestCallerWhoWaitsIsAllowed(t *testing.T) {
	testkit.Long(t)
	rules := []string{"key: a, rate_limit: {unit: minute, requests_per_unit: 10}"}
	for _, a := range nodetest.Algorithms {
		rules = append(rules, inSyntax("a", "10/10s algorithm="+a.String()))
	}
	inEveryMode(t, func(c *serviceCluster) {
		for i, rule := range rules {
			c.load(rule, "key: b, rate_limit: {unit: second, requests_per_unit: 1}")
			a := func(caller string, cost int64) *descriptor { return costing(desc("a", fmt.Sprint(caller, i)), cost) }
			for _, all := range [][]*descriptor{
				{a("alone", 4)},
				{a("repeated", 2), a("repeated", 1), a("repeated", 1)},
				{a("charged for another denial", 5), desc("b", fmt.Sprint(i))},
			} {
				var wait time.Duration
				for n := 0; n < 5 && wait == 0; n++ {
					wait = c.retryAfter(all...)
				}
				time.Sleep(wait)
				if again := c.retryAfter(all...); wait == 0 || again != 0 {
					c.Errorf("%s: %s: waited %v, and must wait another %v", rule, all[0].Entries[0].Value, wait, again)
				}
			}
		}
	})
}

func TestWaitIsExact(t *testing.T) {
	inEveryMode(t, func(c *serviceCluster) {
		c.load(inSyntax("a", "10/min"), notCountingDenied(inSyntax("b", "10/min")),
			hourly("roomy", 16), hourly("shadow", 12)+", shadow_mode: true")
		for c.turn = range 9 { // so that some requests reach a node that does not own their key
			for key, last := range map[string]time.Duration{"a": 36 * time.Second, "b": 12 * time.Second} {
				id := fmt.Sprint(key, c.turn)
				for _, want := range []time.Duration{0, 0, last} {
					got := c.retryAfter(costing(desc(key, id), 4), costing(desc("roomy", id), 4), costing(desc("shadow", id), 4))
					if got != want {
						c.Errorf("%s: got a wait of %v, want %v", id, got, want)
					}
					c.Sync()
				}
			}
		}
	})
}

func TestCountDenied(t *testing.T) {
	inEveryMode(t, func(c *serviceCluster) {
		for i, rule := range []string{hourly("a", 10), inSyntax("a", "10/day")} {
			c.load(notCountingDenied(rule), hourly("b", 10), hourly("blocked", 0))
			id := fmt.Sprint(i)
			c.expect("over", costing(desc("a", id), 1_000_000))
			if c.passes(11, desc("a", id)) {
				c.Errorf("%s: a request that costs 11 passed", rule)
			}
			c.expect("10 6 over", costing(desc("a", id), 4), costing(desc("b", id), 4), desc("blocked", id))
			c.expect("0", costing(desc("a", id), 10))
			c.expect("over", costing(limitedTo(desc("a", "plan"+id), 25), 26))
			c.expect("0", costing(limitedTo(desc("a", "plan"+id), 25), 25))
		}

		c.load(notCountingDenied(inSyntax("steady", "1/s")))
		for i := range 10 { // at nearly twice the rate
			if allowed := c.retryAfter(costing(desc("steady", "x"), 1)) == 0; allowed != (i%2 == 0) {
				c.Errorf("request %d: allowed is %t, want every second request allowed", i, allowed)
			}
			time.Sleep(550 * time.Millisecond)
		}
	})
}

func TestCountDeniedInFiles(t *testing.T) {
	for fields, want := range map[string]string{
		"rate_limit: {limit: 1/s, count_denied: false}": ", count_denied: false\n",
		"rate_limit: {limit: 1/s, count_denied: true}":  "quota_mode: false, limit",
		"rate_limit: {limit: 1/s, count_denied: null}":  "quota_mode: false, limit",
		"rate_limit: {limit: 1/s, count_denied: never}": "expected true or false",
		"rate_limit: {limit: 1/s}, count_denied: false": "move it into a rate_limit",
	} {
		dir := t.TempDir()
		noError(t, os.WriteFile(filepath.Join(dir, "d.yaml"), []byte("domain: d\ndescriptors: [{key: a, "+fields+"}]"), 0o600))
		config, err := envoy.Load(dir, envoy.LoadOptions{})
		got := fmt.Sprint(err)
		if err == nil {
			got = config.Dump()
		}
		const set = "count_denied: false"
		if !strings.Contains(got, want) || strings.Contains(got, set) != strings.Contains(want, set) {
			t.Errorf("%s: got %q, want %q", fields, got, want)
		}
	}
}
