package cluster_test

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// These tests check that keeping refunds costs no takes.

func (c *trio) takeAndReturn(i int, key string, n int64) {
	c.Helper()
	c.take(i, key, n)
	_, err := c.nodes[i].Return(c.Context(), key, c.limit, n)
	c.must(err)
	c.Sync()
}

func TestSecondRefundLeavesNoCredit(t *testing.T) {
	refundTwice := func(c *trio, holder, other *stint.Node) {
		h, err := holder.Hold(c.Context(), "k", c.limit, 900, time.Hour)
		c.must(err)
		c.Sync()
		_, err = other.Return(c.Context(), "k", c.limit, 900)
		c.must(err)
		c.must(h.Release(c.Context()))
	}
	for _, algorithm := range []string{"fixed-window", "sliding-window"} {
		withQuota(t, "1000/720h algorithm="+algorithm, func(c *trio) {
			n := c.Standalone()
			refundTwice(c, n, n)
			if got := nodetest.CountAllowed(n, "k", c.limit, 3000); got != 1000 {
				c.Errorf("%s: a standalone node allowed %d, want 1000", algorithm, got)
			}

			c.start(0, 1, 2)
			refundTwice(c, c.nodes[0], c.nodes[1])
			time.Sleep(2500 * time.Millisecond)
			c.take(2, "k", 100)
			c.check("k", 900)
		})
		withQuota(t, "1000/720h algorithm="+algorithm, func(c *trio) { // a node is missing, so no credit would expire
			c.start(0, 1, 2)
			c.Net.Split(nodetest.IP(2))
			n := c.nodes[0]
			h, err := n.Hold(c.Context(), "k", c.limit, 900, time.Hour)
			c.must(err)
			_, err = n.Return(c.Context(), "k", c.limit, 900)
			c.must(errors.Join(err, h.Release(c.Context())))
			time.Sleep(time.Second)
			if got := nodetest.CountAllowed(c.nodes[1], "k", c.limit, 3000); got != 1000 {
				c.Errorf("%s: a node allowed %d during a partition, want 1000", algorithm, got)
			}
		})
	}
}

func TestResetOfEvictedKeyLeavesNoCredit(t *testing.T) {
	withQuota(t, "1000/720h algorithm=fixed-window", func(c *trio) {
		c.start(0, 1)
		cfg := c.Config(2)
		cfg.MaxKeys = 1000
		small := c.Open(cfg)
		c.must(small.SetLimit(c.limit))
		c.must(small.Ready(c.Context()))
		c.take(0, "k", 900)
		for i := range 8000 {
			c.nodes[0].AllowN(fmt.Sprint(i), c.limit, 950)
		}
		time.Sleep(5 * time.Second)
		if got := small.Peek("k", c.limit).Remaining; got != 1000 {
			c.Fatalf("%d remaining, want the key evicted", got)
		}
		c.reset(0, "k")
		time.Sleep(3 * time.Second)
		if got := nodetest.CountAllowed(small, "k", c.limit, 3000); got != 1000 {
			c.Errorf("allowed %d, want 1000", got)
		}
	})
}

// No node has all updates, and one side has only taken and returned.
func TestReturnedTakesKeepOtherSidesUsage(t *testing.T) {
	testkit.Long(t)
	for _, algorithm := range []string{"token-bucket", "fixed-window", "sliding-log"} {
		withQuota(t, "1000/720h algorithm="+algorithm, func(c *trio) {
			c.useFile(2)
			c.start(0, 1, 2)
			c.take(0, "k", 100)
			for range 30 {
				c.takeAndReturn(0, "k", 50)
			}
			c.isolateC()
			for range 12 {
				c.takeAndReturn(0, "k", 20)
			}
			c.take(2, "k", 800)
			c.restart(0, 1)
			c.stop(2)
			c.Net.Heal()
			c.start(2)
			c.heal()
			got := c.nodes[0].Peek("k", c.limit).Remaining
			if got < 100 || got > 100+20 {
				c.Errorf("%s: %d remaining, want 100 and at most one refund more", algorithm, got)
			}
			c.check("k", got)
		})
	}
}

// A node can treat too much of a bucket's backlog as refilled. Repair must not spread that copy.
func TestLateCopiesKeepTakes(t *testing.T) {
	withQuota(t, "1000/1000s", func(c *trio) {
		c.start(0, 1, 2)
		central, random := c.Standalone(), testkit.Rand(c)
		for i := range 300 {
			if i == 50 {
				c.Net.Split(nodetest.IP(2))
			}
			c.nodes[random.IntN(3)].Allow("k", c.limit)
			central.Allow("k", c.limit)
			time.Sleep(400 * time.Millisecond)
		}
		c.heal()
		want := central.Peek("k", c.limit).Remaining
		for _, n := range c.nodes {
			if got := n.Peek("k", c.limit).Remaining; got > want+2 {
				c.Errorf("%s: %d remaining, want %d", n.Name(), got, want)
			}
		}
	})
}

func TestStateFileOmitsOldRefunds(t *testing.T) {
	withQuota(t, "100/10s algorithm=fixed-window mode=shared", func(c *trio) {
		c.useFile(0)
		c.start(0, 1)
		for k := range 100 {
			c.takeAndReturn(0, fmt.Sprint(k), 1)
		}
		time.Sleep(time.Minute)
		c.stop(0)
		file, err := os.Stat(c.files[0])
		c.must(err)
		if file.Size() > 1000 {
			c.Errorf("the state file of an idle node has %d bytes", file.Size())
		}
	})
}
