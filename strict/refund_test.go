package strict_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/internal/testkit/takertest"
)

// Events that a reset or an earlier definition has given back must not be refunded again.
func TestNoSecondRefund(t *testing.T) {
	modes, addr := []stint.Mode{stint.Shared}, ""
	if !testing.Short() {
		modes, addr = append(modes, stint.Strict), redistest.Start(t).Addr()
	}
	for _, mode := range modes {
		for _, algorithm := range takertest.Algorithms {
			for _, cause := range []string{"reset", "peer-reset", "change"} {
				name := fmt.Sprint(mode, "-", algorithm, "-", cause)
				t.Run(name, func(t *testing.T) {
					nodetest.Run(t, func(r *nodetest.Rig) {
						nodes := make([]*stint.Node, 2)
						for i := range nodes {
							cfg := r.Config(i)
							if mode == stint.Strict {
								cfg.Strict = virtualClient{addr: addr}.store(r.T, name)
							}
							nodes[i] = r.Open(cfg)
						}
						r.AwaitCluster(nodes...)
						checkNoSecondRefund(r, nodes, stint.Limit{Name: "api", Events: 1000, Algorithm: algorithm, Mode: mode}, cause)
					})
				})
			}
		}
	}
}

func checkNoSecondRefund(r *nodetest.Rig, nodes []*stint.Node, l stint.Limit, cause string) {
	check := func(_ any, err error) {
		if r.Helper(); err != nil {
			r.Fatal(err)
		}
	}
	define := func(per time.Duration) {
		l.Per = per
		for _, n := range nodes {
			check(nil, n.SetLimit(l))
		}
	}
	if define(24 * time.Hour); cause == "change" {
		define(time.Second)
	}
	limiter := nodes[0].Limiter(l)
	reserved, err := limiter.Reserve(bg, key, 100)
	check(nil, err)
	released, err := limiter.Hold(bg, key, 200, time.Hour)
	check(nil, err)
	check(limiter.Hold(bg, key, 400, 5*time.Second))
	switch cause {
	case "reset":
		check(limiter.Reset(bg, key))
	case "peer-reset":
		r.Sync()
		check(nodes[1].Reset(bg, key, l))
		r.Sync()
	case "change":
		time.Sleep(3 * time.Second)
		define(24 * time.Hour)
	}
	check(limiter.Hold(bg, key, 7, time.Second)) // the only refund that is due
	check(limiter.Take(bg, key, 993))
	r.Sync()
	reserved.Cancel()
	check(nil, nodes[1].Release(bg, released.ID()))
	time.Sleep(6 * time.Second)
	r.CheckRemaining(7, key, l, nodes...)
}
