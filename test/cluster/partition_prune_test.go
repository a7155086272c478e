package cluster_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// The partition lasts for many times PartitionMemory, so the logs that are kept for it are pruned.
func TestPrunedLogStillUpdatesReturningPeer(t *testing.T) {
	testkit.Long(t)
	for _, algorithm := range testkit.Sample(t, 1, 2, []string{"token-bucket", "fixed-window", "sliding-log"}) {
		t.Run(algorithm, func(t *testing.T) {
			withQuota(t, "1000/720h algorithm="+algorithm, func(c *trio) {
				for i := range c.nodes {
					cfg := c.Config(i)
					cfg.PartitionMemory = 20 * time.Second
					c.nodes[i] = c.Open(cfg)
					c.must(c.nodes[i].SetLimit(c.limit))
				}
				c.AwaitCluster(c.nodes[:]...)
				a, ctx := c.nodes[0], c.Context()
				c.must(a.Ban(ctx, "lifted", c.limit, 24*time.Hour))
				c.must(a.SetOverride(ctx, "ended", c.limit, quota(c.Rig, "2000/720h algorithm="+algorithm).WithName(""), time.Time{}))
				c.take(0, "reset", 900)
				c.isolateC()
				c.must(a.Unban(ctx, "lifted", c.limit))
				c.must(a.Ban(ctx, "banned", c.limit, 24*time.Hour))
				c.must(a.SetOverride(ctx, "ended", c.limit, quota(c.Rig, "3000/720h algorithm="+algorithm).WithName(""), time.Now().Add(time.Second)))
				c.reset(2, "reset")
				c.take(2, "reset", 30)
				for range 5 {
					c.reset(0, "reset")
					c.take(0, "reset", 100)
				}
				time.Sleep(2 * time.Minute)
				c.heal()
				c.heal()
				for _, n := range c.nodes {
					if lifted, banned := n.Banned("lifted", c.limit), n.Banned("banned", c.limit); lifted || !banned {
						c.Errorf("%s: lifted ban active: %v, new ban active: %v", n.Name(), lifted, banned)
					}
				}
				c.CheckRemaining(1000, "ended", c.limit, c.nodes[:]...)
				c.CheckRemaining(870, "reset", c.limit, c.nodes[:]...)
			})
		})
	}
}
