package cluster_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/engine/replica"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// One node takes and its peer applies the deltas. Both must keep every customer's usage.
func TestFloodKeepsOtherLimitsUsage(t *testing.T) {
	testkit.Long(t)
	const maxKeys = 2000
	for _, flood := range []string{"1/h", "100/day", "5/month calendar=month"} {
		for name, c := range map[string]struct{ before, after int }{
			"quotas first": {200, 0}, "flood first": {0, 1200}, "mostly quotas": {1400, 200},
		} {
			t.Run(flood+"/"+name, func(t *testing.T) {
				nodetest.Run(t, func(r *nodetest.Rig) {
					billing, anonymous := quota(r, "1000/month calendar=month"), quota(r, flood+" mode=shared").WithName("anonymous")
					var nodes [2]*stint.Node
					for i := range nodes {
						cfg := r.Config(i)
						cfg.MaxKeys = maxKeys
						cfg.Transport = configuredTransport{cfg.Transport, func(e *replica.Config) { e.SkipRepair = true }}
						nodes[i] = r.Open(cfg)
						nodes[i].Limiter(billing)
						nodes[i].Limiter(anonymous)
					}
					time.Sleep(5 * time.Second)
					take := func(l stint.Limit, from, to int, n int64) {
						for i := from; i < to; i++ {
							nodes[0].AllowN(strconv.Itoa(i), l, n)
							if i%200 == 199 {
								r.Sync()
							}
						}
					}
					take(billing, 0, c.before, 500)
					take(anonymous, 0, 2*maxKeys, 1)
					take(billing, c.before, c.before+c.after, 500)
					take(anonymous, 2*maxKeys, 3*maxKeys, 1)
					for i, node := range nodes {
						lost := 0
						for key := range c.before + c.after {
							if node.AllowN(strconv.Itoa(key), billing, 0).Remaining != 500 {
								lost++
							}
						}
						if lost > 0 {
							r.Errorf("node %d lost the usage of %d customers", i, lost)
						}
					}
				})
			})
		}
	}
}
