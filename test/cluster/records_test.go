package cluster_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/engine/replica"
	"github.com/stint-go/stint/internal/testkit"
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
		cfg.Transport = configuredTransport{cfg.Transport, func(e *replica.Config) { c.tables[i], e.SkipRepair = e.Table, !repair }}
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
		for range 20 { // fills the send window
			step()
		}
		for i := range overrides {
			c.must(c.nodes[0].SetOverride(c.Context(), fmt.Sprint(i), c.limit, stint.Limit{Events: 7, Per: c.limit.Per}, time.Time{}))
			if i%500 == 499 {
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

// withShortMemory runs f with a PartitionMemory of 5 s, so that a minute is a long partition.
func withShortMemory(t *testing.T, text string, f func(c *trio, start func(places ...int))) {
	for _, repair := range []bool{false, true} {
		t.Run(fmt.Sprint(text, " repair=", repair), func(t *testing.T) {
			withQuota(t, text, func(c *trio) {
				f(c, func(places ...int) { c.startWithMemory(5*time.Second, repair, places...) })
			})
		})
	}
}

// banFor bans a key at node i, or lifts its ban if d is 0.
func (c *trio) banFor(i int, key string, d time.Duration) {
	c.Helper()
	if d == 0 {
		c.must(c.nodes[i].Unban(c.Context(), key, c.limit))
	} else {
		c.must(c.nodes[i].Ban(c.Context(), key, c.limit, d))
	}
	c.Sync()
}

func (c *trio) checkBannedKeys(want ...string) {
	c.Helper()
	for _, n := range c.nodes {
		var got []string
		for _, b := range n.Bans() {
			got = append(got, b.Key)
		}
		if !slices.Equal(got, want) {
			c.Errorf("%s bans %q, want %q", n.Name(), got, want)
		}
	}
}

func TestLaterBanWins(t *testing.T) {
	testkit.Long(t)
	for name, before := range map[string]func(c *trio, start func(...int)){
		"short partition": func(*trio, func(...int)) {},
		"long partition":  func(*trio, func(...int)) { time.Sleep(time.Minute) },
		"replaced nodes": func(c *trio, start func(...int)) {
			time.Sleep(time.Minute)
			for i := range 2 {
				c.stop(i)
				start(i)
			}
		},
		"state files": func(c *trio, start func(...int)) {
			c.stop(2)
			time.Sleep(time.Minute)
			c.stop(0)
			c.stop(1)
			time.Sleep(7 * 24 * time.Hour)
			c.Net.Heal()
			start(0, 1, 2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, mode := range testkit.Sample(t, 1, 2, []string{"shared", "owner"}) {
				withShortMemory(t, "1000/720h mode="+mode, func(c *trio, start func(...int)) {
					if name == "state files" {
						c.useFile(0)
						c.useFile(2)
					}
					start(0, 1, 2)
					c.isolateC()
					c.settleNew(0, "other", 1, 1)
					c.banFor(0, "extended", 5*time.Second)
					for _, key := range []string{"extended", "shortened", "lifted"} {
						c.banFor(2, key, 720*time.Hour)
					}
					c.banFor(0, "shortened", time.Second)
					c.banFor(0, "lifted", 0)
					before(c, start)
					c.heal()
					c.checkBannedKeys("extended")
					c.take(2, "shortened", 1)
					c.banFor(1, "lifted", time.Hour)
					c.checkBannedKeys("extended", "lifted")
				})
			}
		})
	}
}

func TestSettledCostSurvivesLongPartition(t *testing.T) {
	testkit.Long(t)
	for _, algorithm := range testkit.Sample(t, 1, 2, []string{"token-bucket", "fixed-window", "sliding-window", "sliding-log"}) {
		withShortMemory(t, "1000/720h algorithm="+algorithm, func(c *trio, start func(...int)) {
			start(0, 1, 2)
			c.settleNew(0, "both", 10, 10)
			h, err := c.nodes[0].Hold(c.Context(), "open", c.limit, 500, 30*time.Second)
			c.must(err)
			c.Sync()
			c.isolateC()
			c.must(h.Settle(c.Context(), 200))
			c.settleNew(0, "one", 100, 900)
			for range 300 { // enough to retire some
				c.settleNew(0, "both", 2, 1)
				c.settleNew(2, "both", 1, 2)
			}
			time.Sleep(time.Minute)
			c.heal()
			c.check("open", 800)
			c.check("one", 100)
			c.check("both", 90)
		})
	}
}

func TestLateSettledDebtCountsInFull(t *testing.T) {
	withShortMemory(t, "1000/24h", func(c *trio, start func(...int)) {
		start(0, 1, 2)
		c.isolateC()
		c.settleNew(0, "one", 100, 5000)
		c.settleNew(0, "both", 100, 5000)
		c.settleNew(2, "both", 100, 3000)
		time.Sleep(5 * time.Second)
		c.heal()
		for key, want := range map[string]time.Duration{"one": 96 * time.Hour, "both": 168 * time.Hour} {
			for _, n := range c.nodes {
				if got := n.Allow(key, c.limit).RetryAfter; got.Round(time.Hour) != want {
					c.Errorf("%s: %q waits %v, want %v", n.Name(), key, got, want)
				}
			}
		}
	})
}

func TestConflictingSettlesAgree(t *testing.T) {
	for _, costs := range testkit.Sample(t, 1, 3, [][2]int64{{100, 400}, {400, 100}, {100, 700}, {700, 100}, {600, 700}}) {
		for _, algorithm := range []string{"token-bucket", "fixed-window"} {
			withQuota(t, "1000/720h algorithm="+algorithm, func(c *trio) {
				c.start(0, 1, 2)
				h, err := c.nodes[0].Hold(c.Context(), "k", c.limit, 500, time.Hour)
				c.must(err)
				c.Sync()
				c.isolateC()
				for side, cost := range costs {
					c.must(c.nodes[2*side].Settle(c.Context(), h.ID(), cost))
					for range 300 {
						c.settleNew(2*side, "other", 1, 1)
					}
				}
				time.Sleep(5 * time.Second)
				c.heal()
				left := c.nodes[0].AllowN("k", c.limit, 0).Remaining
				if !slices.Contains(costs[:], 1000-left) {
					c.Errorf("the hold cost %d, want one of %d", 1000-left, costs)
				}
				c.check("k", left)
				c.check("other", 400)
			})
		}
	}
}

func TestReleaseOutlastsRenewalsInLongPartition(t *testing.T) {
	testkit.Long(t)
	for _, others := range []int{0, 300} {
		withShortMemory(t, stint.Concurrent(1).WithMode(stint.Shared).String(), func(c *trio, start func(...int)) {
			start(0, 1, 2)
			h, err := c.nodes[2].Hold(c.Context(), "k", c.limit, 1, 30*time.Second)
			c.must(err)
			c.Sync()
			c.isolateC()
			c.must(c.nodes[0].Release(c.Context(), h.ID()))
			c.must(h.Renew(c.Context(), time.Hour))
			for range others {
				c.settleNew(0, "other", 1, 0)
			}
			time.Sleep(time.Minute)
			c.heal()
			c.CheckRemaining(1, "k", c.limit, c.nodes[:]...)
		})
	}
}
