package owner_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// The partition outlasts PartitionMemory, so the logs turn some resets into plain refunds. The key keeps what each
// side took after its last reset, wherever its owner is.
func TestResetsOnBothSidesOfALongPartition(t *testing.T) {
	for owner := range 3 {
		t.Run(fmt.Sprint("owner ", owner), func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				var nodes []*stint.Node
				for i := range 3 {
					cfg := r.Config(i)
					cfg.PartitionMemory = time.Minute
					nodes = append(nodes, r.Open(cfg))
				}
				r.AwaitCluster(nodes...)
				limit := stint.PerDay(100).WithName("daily").WithMode(stint.Owner)
				define(r, nodes, limit)
				key := ownedKeys(r, nodes[owner], 1)[0]
				resetAndTake := func(node *stint.Node, n int64) {
					l := node.Limiter(limit)
					if _, err := l.Reset(r.Context(), key); err != nil {
						r.Fatal(err)
					}
					if d, err := l.Take(r.Context(), key, n); err != nil || !d.OK {
						r.Fatalf("Take: %+v, %v", d, err)
					}
				}

				resetAndTake(nodes[0], 40)
				r.Sync()
				r.Net.Split(nodetest.IP(2))
				resetAndTake(nodes[2], 3)
				for range 6 {
					resetAndTake(nodes[0], 10)
					time.Sleep(30 * time.Second)
				}
				time.Sleep(3 * time.Minute)
				r.Net.Heal()
				r.AwaitCluster(nodes...)
				time.Sleep(30 * time.Second)

				shared := limit.WithMode(stint.Shared) // so that each node reports its own copy
				for _, n := range nodes {
					if err := n.SetLimit(shared); err != nil {
						r.Fatal(err)
					}
				}
				r.CheckRemaining(100-13, key, shared, nodes...)
			})
		})
	}
}
