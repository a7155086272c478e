package modes_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// Callers of Allow ask for more than the rate of a leaky bucket, which is therefore never empty.
func TestWaitAllIsServedBesideAllow(t *testing.T) {
	testkit.Long(t)
	for _, mode := range []string{"shared", "owner", "strict"} {
		t.Run(mode, func(t *testing.T) {
			onThreeNodes(t, mode, 0, func(r *nodetest.Rig, nodes []*stint.Node, _ *countingClient) {
				takes := []stint.Take{takeOf(r, "pace", "10/s algorithm=leaky-bucket mode="+mode, 1), takeOf(r, "other", "100/s mode="+mode, 1)}
				nodes[0].AllowN("k", takes[0].Limit, 5)
				_, served := work(r, 4, 20*time.Second, func(ctx context.Context, i int) error {
					if i < 3 {
						return nodes[i].WaitAll(ctx, takes)
					}
					nodes[0].Allow("k", takes[0].Limit)
					time.Sleep(85 * time.Millisecond)
					return ctx.Err()
				})
				if slices.Min(served) < 2 {
					t.Errorf("served %v, want at least 2 on each node", served[:3])
				}
			})
		})
	}
}

// The bucket's places are too close for the nodes to hand over each turn.
func TestWaitAllSharesAFastLeakyBucket(t *testing.T) {
	testkit.Long(t)
	for _, mode := range []string{"shared", "owner"} {
		for _, others := range []int{1, 2} { // the limits that the other two nodes wait for
			t.Run(fmt.Sprint(mode, "/", others), func(t *testing.T) {
				onThreeNodes(t, mode, 0, func(r *nodetest.Rig, nodes []*stint.Node, _ *countingClient) {
					takes := []stint.Take{takeOf(r, "pace", "200/s algorithm=leaky-bucket mode="+mode, 1), takeOf(r, "day", "100000/day mode="+mode, 1)}
					calls := [][]stint.Take{takes[:others], takes[:others], takes}
					times, served := work(r, 12, 2*time.Second, func(ctx context.Context, i int) error { return waitFor(ctx, nodes[i%3], calls[i%3]) })
					var byNode [3]int
					for i, n := range served {
						byNode[i%3] += n
					}
					if len(times) < 380 || slices.Min(byNode[:]) < 60 {
						t.Errorf("the nodes made %v calls, want 400 in all, and at least 60 each", byNode)
					}
				})
			})
		}
	}
}
