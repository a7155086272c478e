package strict_test

import (
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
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
