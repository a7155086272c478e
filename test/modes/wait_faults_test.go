package modes_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// A provider limits requests and tokens. Small calls on every node keep the tokens exhausted.
func TestLargeWaitAllIsServedAmongSmallOnes(t *testing.T) {
	testkit.Long(t)
	for _, mode := range []string{"shared", "owner", "strict"} {
		t.Run(mode, func(t *testing.T) {
			onThreeNodes(t, mode, 0, func(r *nodetest.Rig, nodes []*stint.Node, _ *countingClient) {
				request, tokens := takeOf(r, "requests", "20/10s mode="+mode, 1), takeOf(r, "tokens", "6000/10s mode="+mode, 0)
				sizes := []int64{300, 300, 300, 300, 300, 300, 2000}
				_, served := work(r, len(sizes), 75*time.Second, func(ctx context.Context, i int) error {
					return nodes[i%3].WaitAll(ctx, []stint.Take{request, {Limit: tokens.Limit, Key: tokens.Key, N: sizes[i]}})
				})
				t.Logf("served %v", served)
				if slices.Min(served) < 4 {
					t.Error("want at least 4 each")
				}
			})
		})
	}
}

// Callers of Wait on another node keep both keys exhausted, and out of phase.
func TestWaitAllIsServedBesideWaitOnAnotherNode(t *testing.T) {
	testkit.Long(t)
	for _, mode := range []string{"shared", "owner", "strict"} {
		t.Run(mode, func(t *testing.T) {
			onThreeNodes(t, mode, 0, func(r *nodetest.Rig, nodes []*stint.Node, _ *countingClient) {
				l := takeOf(r, "pace", "2/s burst=1 mode="+mode, 1).Limit
				pairs := [][2]int{{0, 1}, {0, 2}, {1, 0}, {1, 2}, {2, 0}, {2, 1}} // of nodes, each with its own keys
				_, served := work(r, 3*len(pairs), 20*time.Second, func(ctx context.Context, i int) error {
					pair := i % len(pairs)
					takes := []stint.Take{{Limit: l, Key: fmt.Sprint("a", pair)}, {Limit: l, Key: fmt.Sprint("b", pair)}}
					if role := i / len(pairs); role < len(takes) {
						return nodes[pairs[pair][0]].Wait(ctx, takes[role].Key, l, 1)
					}
					return nodes[pairs[pair][1]].WaitAll(ctx, takes)
				})
				t.Logf("served %v of Wait, %v of WaitAll", served[:2*len(pairs)], served[2*len(pairs):])
				if slices.Min(served) < 4 {
					t.Error("want at least 4 each, a tenth of a key's events")
				}
			})
		})
	}
}

// All tenants wait for the common quota until midnight. After that, only their own limits hold them up.
func TestTenantsGetTheirRatesFromARenewedQuota(t *testing.T) {
	testkit.Long(t)
	const tenants, workers, want = 10, 6, 10 * (1 + 2*20)
	for _, mode := range []string{"shared", "owner", "strict"} {
		t.Run(mode, func(t *testing.T) {
			onThreeNodes(t, mode, -2*time.Second, func(r *nodetest.Rig, nodes []*stint.Node, _ *countingClient) {
				day, tenant := takeOf(r, "day", "1000/day calendar=day mode="+mode, 1), takeOf(r, "tenant", "2/s burst=1 mode="+mode, 1)
				nodes[0].AllowN(day.Key, day.Limit, 1000)
				r.Sync()
				times, _ := work(r, workers*tenants, 22*time.Second, func(ctx context.Context, i int) error {
					return nodes[i%3].WaitAll(ctx, []stint.Take{day, {Limit: tenant.Limit, Key: fmt.Sprint(i / workers)}})
				})
				t.Logf("served %d of %d", len(times), want)
				if len(times)*100 < want*95 {
					t.Error("want at least 95%")
				}
			})
		})
	}
}

func TestImpatientCallersGetTheRateOfTwoLeakyBuckets(t *testing.T) {
	testkit.Long(t)
	checkImpatientCallers(t, "4/s algorithm=leaky-bucket", "5/s algorithm=leaky-bucket")
}

func TestImpatientCallersGetTheRateOfABucketOfOne(t *testing.T) {
	testkit.Long(t)
	t.Run("Wait", func(t *testing.T) { checkImpatientCallers(t, "4/s burst=1") })
	t.Run("WaitAll", func(t *testing.T) { checkImpatientCallers(t, "4/s burst=1", "1000/day") })
}

// checkImpatientCallers checks that callers get four events a second from the limits, although most
// give up and call again.
func checkImpatientCallers(t *testing.T, limits ...string) {
	const length, patience, want = 30 * time.Second, 730 * time.Millisecond, 4 * 30
	for _, mode := range []string{"shared", "owner", "strict"} {
		t.Run(mode, func(t *testing.T) {
			onThreeNodes(t, mode, 0, func(r *nodetest.Rig, nodes []*stint.Node, _ *countingClient) {
				var takes []stint.Take
				for i, text := range limits {
					takes = append(takes, takeOf(r, fmt.Sprint("limit", i), text+" mode="+mode, 1))
				}
				times, _ := work(r, 9, length-time.Millisecond, func(ctx context.Context, i int) error {
					for {
						call, cancel := context.WithCancel(ctx)
						timer := time.AfterFunc(patience, cancel)
						err := waitFor(call, nodes[i%3], takes)
						timer.Stop()
						gaveUp := errors.Is(err, context.Canceled) && ctx.Err() == nil
						cancel()
						if !gaveUp {
							return err
						}
					}
				})
				t.Logf("served %d of %d", len(times), want)
				if len(times)*100 < want*90 {
					t.Error("want at least 90%")
				}
			})
		})
	}
}

// waitFor calls Wait for one take, and WaitAll for several.
func waitFor(ctx context.Context, node *stint.Node, takes []stint.Take) error {
	if len(takes) == 1 {
		return node.Wait(ctx, takes[0].Key, takes[0].Limit, takes[0].N)
	}
	return node.WaitAll(ctx, takes)
}

// A waiter with a place in the bucket gives up, and the next one on its node needs another amount.
func TestRefundedPlaceIsNotGivenTwice(t *testing.T) {
	testkit.Long(t)
	for _, mode := range []string{"shared", "owner", "strict"} {
		for node := range 3 {
			t.Run(mode, func(t *testing.T) {
				onThreeNodes(t, mode, 0, func(r *nodetest.Rig, nodes []*stint.Node, redis *countingClient) {
					redis.delay.Store(int64(time.Millisecond))
					l := nodes[node].Limiter(takeOf(r, "pace", "10/s algorithm=leaky-bucket mode="+mode, 1).Limit)
					l.AllowN("k", 3)
					start := time.Now()
					canceled, cancel := context.WithCancel(r.Context())
					time.AfterFunc(100*time.Millisecond, cancel)
					var wg sync.WaitGroup
					wg.Go(func() { _ = l.Wait(canceled, "k", 2) })
					left := make([]time.Duration, 4)
					for i := range left {
						time.Sleep(10 * time.Millisecond)
						wg.Go(func() { _ = l.Wait(r.Context(), "k", 1); left[i] = time.Since(start) })
					}
					wg.Wait()
					slices.Sort(left)
					for i := range left[1:] {
						if left[i+1]-left[i] < 90*time.Millisecond {
							t.Errorf("node %d: callers left after %v, want 100 ms apart", node, left)
						}
					}
				})
			})
		}
	}
}
