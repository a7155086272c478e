package cluster_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// Every node is replaced in turn while all take. A lost segment delays updates, which gives the
// nodes keys to compare at all times, but no peer needs the leaving node for that.
// Random loss gives a handover's time a long tail: at 1%, about one Close in 500 takes over three seconds.
// The bound is therefore on the mean, which one wait for the handover's 15-second timeout exceeds.
func TestCloseOnLossyLinkIsPrompt(t *testing.T) {
	testkit.Long(t)
	for _, test := range []struct {
		loss      float64
		algorithm string
	}{{0.001, "fixed-window"}, {0.01, "fixed-window"}, {0.01, "token-bucket"}} {
		t.Run(fmt.Sprint(test), func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				const size, keys = 3, 2000
				limit := quota(r, "10000/720h algorithm="+test.algorithm)
				nodes := r.Cluster(size)
				r.Net.SetFaults(memnet.Faults{Delay: 40 * time.Millisecond, Loss: test.loss})
				var used [keys]int64
				takes := 0
				// takeUntil takes on every node, and refunds some of the takes.
				takeUntil := func(done func() bool) {
					for ; !done(); time.Sleep(20 * time.Millisecond) {
						for _, n := range nodes {
							takes++
							k := takes * 7 % keys
							n.AllowN(fmt.Sprint(k), limit, 2)
							used[k] += 2
							if takes%5 == 0 {
								h, err := n.Hold(r.Context(), fmt.Sprint(k), limit, 5, time.Minute)
								if err != nil {
									r.Fatal(err)
								}
								if err := h.Settle(r.Context(), 1); err != nil {
									r.Fatal(err)
								}
								used[k]++
							}
						}
					}
				}
				var closing time.Duration
				for i := range size {
					start := time.Now()
					takeUntil(func() bool { return time.Since(start) > 3*time.Second })
					leaving, closed := nodes[0], make(chan error, 1)
					nodes, start = nodes[1:], time.Now()
					go func() { closed <- leaving.Close(context.Background()) }()
					takeUntil(func() bool { return len(closed) > 0 })
					closing += time.Since(start)
					if err := <-closed; err != nil {
						r.Error(err)
					}
					cfg := r.Config(size + i)
					cfg.Join = []string{nodes[0].Addr()}
					joining := r.Open(cfg)
					takeUntil(func() bool { return joining.Ready(nodetest.Canceled()) == nil })
					nodes = append(nodes, joining)
				}
				if mean := closing / size; mean > 3*time.Second {
					r.Errorf("Close took %v on average", mean)
				}
				time.Sleep(3 * time.Second)
				for k, n := range used {
					r.CheckRemaining(limit.Events-n, fmt.Sprint(k), limit, nodes...)
				}
			})
		})
	}
}

// A's copy is the only right one, although C has all updates: C applied the override after its window
// had ended.
func TestCloseHandsOverKeysThatPeerAppliedLate(t *testing.T) {
	withQuota(t, "1000/month calendar=month", func(c *trio) {
		time.Sleep(31*24*time.Hour - time.Minute)
		c.start(0, 2)
		c.take(0, "k", 900)
		c.isolateC()
		c.must(c.nodes[0].SetOverride(c.Context(), "k", c.limit, quota(c.Rig, "2000/month calendar=month anchor=17").WithName(""), time.Time{}))
		time.Sleep(time.Minute)
		c.Net.Heal()
		c.AwaitCluster(c.nodes[0], c.nodes[2])
		c.stop(0)
		c.CheckRemaining(1100, "k", c.limit, c.nodes[2])
	})
}

func TestCloseHandsOverOnLossyLink(t *testing.T) {
	withQuota(t, "1000/720h", func(c *trio) {
		c.start(0, 1, 2)
		c.Net.SetFaults(memnet.Faults{Delay: 40 * time.Millisecond, Loss: 0.01})
		c.isolateC()
		c.take(0, "k", 900)
		c.stop(0)
		c.Net.Heal()
		c.AwaitCluster(c.nodes[1:]...)
		c.must(c.nodes[1].Close(context.Background()))
		c.CheckRemaining(100, "k", c.limit, c.nodes[2])
	})
}
