package cluster_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// The nodes receive these operations in different orders, and agree on one of them.
func TestSimultaneousOperations(t *testing.T) {
	crossings := map[string]struct {
		rates []string
		cross func(c *trio)
		want  []int64 // remaining, for each order
	}{
		"return, reset and take": {[]string{"1000/720h", "1000/720h algorithm=sliding-log"}, func(c *trio) {
			_, err := c.nodes[0].Return(c.Context(), "k", c.limit, 300)
			c.must(err)
			_, err = c.nodes[1].Reset(c.Context(), "k", c.limit)
			c.must(err)
			c.nodes[2].AllowN("k", c.limit, 350)
		}, []int64{650, 950, 1000}},
		"lower burst and return": {[]string{"1000/720h"}, func(c *trio) {
			c.must(c.nodes[0].Limiter(c.limit).SetOverride(c.Context(), "k", stint.Limit{Events: 400, Per: 720 * time.Hour}, time.Time{}))
			_, err := c.nodes[2].Return(c.Context(), "k", c.limit, 100)
			c.must(err)
		}, []int64{0, 100}},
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
					time.Sleep(4 * time.Second)
					got := c.nodes[0].Limiter(c.limit).Peek("k").Remaining
					if !slices.Contains(x.want, got) {
						c.Errorf("%d remaining, want one of %v", got, x.want)
					}
					c.CheckRemaining(got, "k", c.limit, c.nodes[:3]...)
					if s := c.repairs(); s.Unexplained > 0 {
						c.Errorf("repairs: %+v, want the crossing to be noticed", s)
					}
				})
			})
		}
	}
}

// On a busy key with little usage, refunds keep crossing each other and the takes.
func TestBusyKeyWithRefunds(t *testing.T) {
	runs := testkit.Size(2, 8, 8)
	for _, rate := range []string{"1000/720h", "1000/day algorithm=sliding-log"} {
		for seed := range testkit.Seeds(t, runs) {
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
			})
		}
	}
}
