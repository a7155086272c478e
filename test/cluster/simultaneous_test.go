package cluster_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// The nodes receive these operations in different orders, and must agree without repair.
func TestSimultaneousOperations(t *testing.T) {
	crossings := map[string]struct {
		rates []string
		cross func(c *trio)
		want  int64
	}{
		"return, reset and take": {[]string{"1000/720h", "1000/720h algorithm=sliding-log"}, func(c *trio) {
			_, err := c.nodes[0].Return(c.Context(), "k", c.limit, 300)
			c.must(err)
			_, err = c.nodes[1].Reset(c.Context(), "k", c.limit)
			c.must(err)
			c.nodes[2].AllowN("k", c.limit, 350)
		}, 650},
		"lower burst and return": {[]string{"1000/720h"}, func(c *trio) {
			c.must(c.nodes[0].Limiter(c.limit).SetOverride(c.Context(), "k", stint.Limit{Events: 400, Per: 720 * time.Hour}, time.Time{}))
			_, err := c.nodes[2].Return(c.Context(), "k", c.limit, 100)
			c.must(err)
		}, 100},
	}
	for name, x := range crossings {
		for _, rate := range x.rates {
			t.Run(fmt.Sprint(name, "/", rate), func(t *testing.T) {
				withQuota(t, rate, func(c *trio) {
					c.Net.SetFaultsBetween(nodetest.IP(2), nodetest.IP(0), memnet.Faults{Delay: 120 * time.Millisecond}) // longer than a flush can take
					c.start(0, 1, 2)
					c.take(0, "k", 600)
					time.Sleep(time.Second)
					x.cross(c)
					time.Sleep(800 * time.Millisecond)
					c.CheckRemaining(x.want, "k", c.limit, c.nodes[:3]...)
					time.Sleep(5 * time.Second)
					c.checkRepairs(stint.RepairStats{})
				})
			})
		}
	}
}

// On a busy key with little usage, refunds keep crossing each other and the takes.
func TestBusyKeyWithRefunds(t *testing.T) {
	const runs = 8
	for _, rate := range []string{"1000/720h", "1000/day algorithm=sliding-log"} {
		var repaired int
		for seed := range uint64(runs) {
			withQuota(t, rate, func(c *trio) {
				c.start(0, 1, 2)
				random := rand.New(rand.NewPCG(seed, 0))
				for range 1000 {
					l, n := c.nodes[random.IntN(3)].Limiter(c.limit), 1+random.Int64N(3)
					var err error
					switch x := random.IntN(20); {
					case x == 0:
						_, err = l.Reset(c.Context(), "k")
					case x < 7:
						_, err = l.Return(c.Context(), "k", n)
					default:
						_, err = l.Take(c.Context(), "k", n)
					}
					c.must(err)
					time.Sleep(time.Duration(random.Int64N(int64(10 * time.Millisecond))))
				}
				time.Sleep(7 * time.Second)
				c.CheckRemaining(c.nodes[0].Limiter(c.limit).Peek("k").Remaining, "k", c.limit, c.nodes[:3]...)
				for _, n := range c.nodes[:3] {
					if s := n.Stats().Repair; s.Recovered+s.Unexplained > 0 {
						repaired++
						break
					}
				}
			})
		}
		// Events in flight can look like a discarded refund, though rarely.
		if repaired > runs/4 {
			t.Errorf("%s: %d of %d runs needed repair", rate, repaired, runs)
		}
	}
}
