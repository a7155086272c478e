package strict_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

// A hold that was made during an outage expires. Its refund must not remove the events that came after it.
func TestExpiredHoldLeavesNewerEvents(t *testing.T) {
	redis := redistest.Start(t).VirtualClient()
	for algorithm, ttl := range map[stint.Algorithm]time.Duration{stint.SlidingLog: 30 * time.Second, stint.FixedWindow: 55 * time.Second} {
		nodetest.Run(t, func(r *nodetest.Rig) {
			var clients [2]failingClient
			for i := range clients {
				clients[i].VirtualClient = redis
				store, _ := strict.New(&clients[i], nil)
				r.Open(stint.Config{Strict: store})
			}
			l, start := stint.PerMinute(100).WithAlgorithm(algorithm).WithMode(stint.Strict), time.Now()
			clients[0].failing.Store(true)
			if _, err := r.Nodes[0].Hold(bg, "ann", l, 30, ttl); err != nil {
				r.Fatal(err)
			}
			clients[0].failing.Store(false)
			time.Sleep(ttl - 2*time.Second)
			clients[0].failing.Store(true) // the refund waits, in a fixed window until the next one
			time.Sleep(8 * time.Second)
			r.Nodes[1].AllowN("ann", l, 50)
			clients[0].failing.Store(false)
			time.Sleep(time.Until(start.Add(70 * time.Second)))
			r.CheckRemaining(50, "ann", l, r.Nodes[1])
		})
	}
}

// A restore cannot include a cost that is settled after it. A key with an open hold gets no later restore.
func TestSettlementLongAfterARestoreCounts(t *testing.T) {
	redis := redistest.Start(t).VirtualClient()
	nodetest.Run(t, func(r *nodetest.Rig) {
		var clients [2]failingClient
		for i := range clients {
			clients[i].VirtualClient = redis
			cfg := r.Config(i)
			cfg.Strict, _ = strict.New(&clients[i], nil)
			r.Open(cfg)
		}
		r.AwaitCluster(r.Nodes...)
		l := stint.PerDay(1000).WithAlgorithm(stint.FixedWindow).WithMode(stint.Strict)
		late, _ := r.Nodes[0].Hold(bg, "ann", l, 6, time.Second)
		clients[1].failing.Store(true)
		r.Nodes[1].AllowN("ann", l, 100)
		time.Sleep(5 * time.Second)
		r.CheckRemaining(900, "ann", l, r.Nodes[0]) // restores the peer's events
		r.Nodes[0].Hold(bg, "ann", l, 1, time.Minute)
		time.Sleep(time.Second)
		if err := late.Settle(bg, 40); err != nil {
			r.Fatal(err)
		}
		r.CheckRemaining(859, "ann", l, r.Nodes[0])
	})
}
