package cluster_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/engine"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// startWithMemory is like start, with the given PartitionMemory and with or without repair.
func (c *trio) startWithMemory(memory time.Duration, repair bool, places ...int) {
	for _, i := range places {
		cfg := c.Config(i)
		cfg.Join, cfg.StateFile, cfg.PartitionMemory = nil, c.files[i], memory
		for j, n := range c.nodes {
			if n != nil {
				cfg.Join = append(cfg.Join, nodetest.Addr(j))
			}
		}
		cfg.Transport = configuredTransport{cfg.Transport, func(e *engine.Config) { c.tables[i], e.SkipRepair = e.Table, !repair }}
		c.opened[i], c.nodes[i] = time.Now(), c.Open(cfg)
		c.must(c.nodes[i].SetLimit(c.limit))
		c.must(c.nodes[i].Ready(c.Context()))
	}
	time.Sleep(time.Second)
}

// settleNew makes a hold at node i and settles it.
func (c *trio) settleNew(i int, key string, estimate, actual int64) {
	c.Helper()
	h, err := c.nodes[i].Hold(c.Context(), key, c.limit, estimate, time.Second)
	c.must(err)
	c.must(h.Settle(c.Context(), actual))
}

func TestRetiringHoldsKeepsQueuedOverrides(t *testing.T) {
	withQuota(t, "1000/720h", func(c *trio) {
		const overrides = 3000
		c.startWithMemory(0, false, 0, 1)
		step := func() {
			c.settleNew(0, "busy", 1, 1)
			time.Sleep(10 * time.Millisecond)
		}
		for range 400 {
			step()
		}
		c.Net.SetFaults(memnet.Faults{Delay: 150 * time.Millisecond})
		for i := range overrides {
			c.must(c.nodes[0].SetOverride(c.Context(), fmt.Sprint(i), c.limit, stint.Limit{Events: 7, Per: c.limit.Per}, time.Time{}))
			if i%100 == 99 {
				step()
			}
		}
		for range 200 {
			step()
		}
		received := 0
		for i := range overrides {
			if c.nodes[1].LimitFor(fmt.Sprint(i), c.limit).Events == 7 {
				received++
			}
		}
		if received != overrides {
			c.Errorf("the peer has %d of %d overrides", received, overrides)
		}
	})
}
