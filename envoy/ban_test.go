package envoy_test

import (
	"testing"
	"time"

	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"

	"github.com/stint-go/stint/envoy"
)

func TestBanOption(t *testing.T) {
	inClusters(t, func(c *serviceCluster) {
		c.load(inSyntax("a", "1/h ban=1d"), inSyntax("shadow", "1/h ban=1d")+", shadow_mode: true")
		c.expect("0", desc("shadow", "x"))
		c.expect("0", desc("shadow", "x"))
		c.expect("0", desc("a", "x"))
		c.expect("over", desc("a", "x"))
		for _, node := range c.Nodes {
			if bans := node.Bans(); len(bans) != 1 {
				c.Errorf("got %v, want one ban", bans)
			}
		}
	})
}

// In two steps, the denial is that of a check. The cost that is reported later belongs to a call that was allowed.
func TestBanInTwoSteps(t *testing.T) {
	const ok, over = rlsv3.RateLimitResponse_OK, rlsv3.RateLimitResponse_OVER_LIMIT
	test := func(c *serviceCluster) {
		c.load(inSyntax("a", "10/h ban=1d"), inSyntax("shadow", "1/h ban=1d")+", shadow_mode: true", hourly("none", 0))
		expectBan := func(want bool, mode byte, d *descriptor) {
			c.Helper()
			res, err := c.askIn(mode, d)
			noError(c.T, err)
			if wait := res.Statuses[0].DurationUntilReset.AsDuration(); (wait > 23*time.Hour) != want {
				c.Errorf("mode %d, %v: got a wait of %v, want a ban: %t", mode, d, wait, want)
			}
		}
		peek := costing(desc("a", "x"), 0)

		_, err := c.askIn(checkOnly, desc("a", "x"), desc("none", "x"))
		noError(c.T, err)
		c.expectIn(consumeOnly, ok, 4, costing(desc("a", "x"), 6))
		c.expectIn(checkOnly, ok, 4, desc("a", "x"))
		expectBan(false, consumeOnly, costing(desc("a", "x"), 6))
		expectBan(false, checkAndConsume, peek)

		expectBan(true, checkOnly, desc("a", "x"))
		expectBan(true, checkAndConsume, peek)
		c.expectIn(checkOnly, ok, 10, desc("a", "y"))

		// A cost above the limit bans in one step too. No wait would make that cost fit, so the next call shows the ban.
		c.expectIn(checkAndConsume, over, 0, costing(desc("a", "one step"), 11))
		expectBan(true, checkAndConsume, costing(desc("a", "one step"), 0))
		c.expectIn(checkOnly, over, 0, costing(desc("a", "two steps"), 11))

		c.expectIn(consumeOnly, ok, 0, desc("shadow", "x"))
		expectBan(false, checkOnly, desc("shadow", "x"))
	}
	inClusters(t, test)
	withRedis(t, envoy.Options{}, func(c *serviceCluster, _ *distantRedis) { test(c) })
}
