package owner_test

import (
	"context"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

func TestFallbackBeforeDeadline(t *testing.T) {
	for name, decide := range nodetest.Decisions {
		t.Run(name+" with a frozen owner", func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				nodes := r.Cluster(2)
				keys := ownedKeys(r, nodes[1], 6)
				define(r, nodes, login)
				r.Net.Split(nodetest.IP(1))
				for i, key := range keys {
					start := time.Now()
					if d := r.BeforeDeadline(decide, nodes[0], key, login); d.Source != stint.SourceFallback {
						t.Errorf("got %+v, want the fallback", d)
					}
					if took := time.Since(start); i == 5 && took > 0 {
						t.Errorf("waited %v, want an open circuit after 5 timeouts", took)
					}
				}
			})
		})
		t.Run(name+" while joining", func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				cfg := r.Config(1)
				cfg.Join = []string{nodetest.Addr(0)}
				n := r.Open(cfg)
				for range 30 {
					r.BeforeDeadline(decide, n, "ann", login)
				}
				r.CheckRemaining(0, "ann", login, n)
			})
		})
	}
}

func TestOwnerSkipsRequestAfterFallback(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes := r.Cluster(2)
		key := ownedKeys(r, nodes[1], 1)[0]
		define(r, nodes, login)
		time.Sleep(2 * time.Second) // the nodes compare clocks
		r.Net.SetFaults(memnet.Faults{Delay: 30 * time.Millisecond})
		r.BeforeDeadline(nodetest.Decisions["Take"], nodes[0], key, login)
		time.Sleep(time.Second)
		r.CheckRemaining(4, key, login, nodes[1])
	})
}

func TestCanceledHoldCanBeReleased(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes := r.Cluster(2)
		key := ownedKeys(r, nodes[1], 1)[0]
		define(r, nodes, login)
		ctx, cancel := context.WithCancel(r.Context())
		time.AfterFunc(time.Microsecond, cancel)
		if h, err := nodes[0].Limiter(login).Hold(ctx, key, 4, time.Hour); err == nil {
			_ = h.Release(ctx)
		}
		time.Sleep(time.Second)
		r.CheckRemaining(5, key, login, nodes...)
	})
}
