package plans_test

import (
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// A new customer's parallel requests are all decided under its plan, whichever of them writes the override.
func TestParallelFirstRequestsFollowThePlan(t *testing.T) {
	const customers, requests = 1000, 50
	l, plan := stint.PerDay(10_000).WithName("budget"), stint.PerDay(5)
	for source, newTaker := range planSources {
		t.Run(source, func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				var takers []taker
				for _, node := range r.Cluster(3) {
					take, err := newTaker(node, l, plan)
					if err != nil {
						r.Fatal(err)
					}
					takers = append(takers, take)
				}
				for customer := range customers {
					var allowed atomic.Int64
					var wg sync.WaitGroup
					for i := range requests {
						wg.Go(func() {
							d, err := takers[i%3](strconv.Itoa(customer))
							if err != nil || d.Remaining >= plan.Events {
								r.Errorf("customer %d: got %+v, %v", customer, d, err)
							}
							if d.OK {
								allowed.Add(1)
							}
						})
					}
					wg.Wait()
					if got := allowed.Load(); got != plan.Events {
						r.Fatalf("customer %d got %d requests, want %d", customer, got, plan.Events)
					}
				}
			})
		})
	}
}
