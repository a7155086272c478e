package strict_test

import (
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// A key that always has open holds is never idle, so no later floor makes up for what a restore has skipped.
func TestBusyKeyWithHoldsSurvivesLoss(t *testing.T) {
	const calls, cost = 200, 400
	withFleet(t, []stint.Limit{stint.PerDay(10_000_000).WithAlgorithm(stint.FixedWindow)}, func(f *virtualFleet) {
		var nodes [3]*stint.Node
		var clients [3]*unreliable
		for i := range nodes {
			nodes[i], clients[i] = f.openUnreliable(f.memberConfig(i))
		}
		time.Sleep(3 * time.Second)
		var settled sync.WaitGroup
		for i := range calls {
			for _, c := range clients {
				c.down.Store(i >= 50 && i < 80)
			}
			if i == 60 {
				f.lose()
			}
			settled.Go(func() {
				n := nodes[i%len(nodes)]
				h, err := n.Hold(bg, key, f.limit, estimate, time.Minute)
				time.Sleep(2*time.Second + time.Duration(i%7)*10*time.Millisecond)
				if err != nil || n.Settle(bg, h.ID(), cost) != nil {
					f.Errorf("call %d failed: %v", i, err)
				}
			})
			time.Sleep(100 * time.Millisecond)
		}
		settled.Wait()
		// A node without gossip reads what Redis has.
		if u, err := f.standalone().Usage(bg, key, f.limit); err != nil || u.Used > calls*cost || u.Used < calls*cost-estimate {
			f.Errorf("got %d used, %v, want %d or at most one estimate less", u.Used, err, calls*cost)
		}
	})
}

// A pending write that follows a restore raises Redis to its node's count, which may still include a refund that Redis has
// applied. Neither can tell that from lost usage, so the refunded events can count again, but no others.
func TestRefundThatCrossesAPendingWrite(t *testing.T) {
	const pending, cost = 1000, 400
	for name, excess := range map[string]int64{"replicated first": 0, "crossing": estimate - cost} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, []stint.Limit{stint.PerDay(10_000).WithAlgorithm(stint.FixedWindow)}, func(f *virtualFleet) {
				settler := f.member(0)
				writer, redis := f.openUnreliable(f.memberConfig(1))
				time.Sleep(3 * time.Second)
				redis.down.Store(true)
				f.take(writer, pending)
				time.Sleep(time.Second)
				h, err := settler.Hold(bg, key, f.limit, estimate, time.Minute) // restores the writer's events
				if err != nil {
					f.Fatal(err)
				}
				time.Sleep(time.Second)

				if excess > 0 {
					f.net.Split(nodetest.IP(0))
				}
				time.Sleep(time.Millisecond) // what is sent at the instant of a partition still arrives
				if err := h.Settle(bg, cost); err != nil {
					f.Fatal(err)
				}
				time.Sleep(300 * time.Millisecond)
				redis.down.Store(false)
				time.Sleep(time.Second)
				f.net.Heal()
				time.Sleep(10 * time.Second)
				f.checkUsed(writer, pending+cost+excess)
			})
		})
	}
}
