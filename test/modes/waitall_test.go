package modes_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

func takeOf(r *nodetest.Rig, name, text string, n int64) stint.Take {
	l, err := stint.ParseLimit(text)
	if err != nil {
		r.Fatal(err)
	}
	return stint.Take{Limit: l.WithName(name), Key: "k", N: n}
}

// countingClient counts the calls to Redis, and can delay them.
type countingClient struct {
	*redistest.VirtualClient
	calls, delay atomic.Int64
}

func (c *countingClient) Eval(ctx context.Context, script string, keys, args []string) (string, error) {
	c.calls.Add(1)
	time.Sleep(time.Duration(c.delay.Load()))
	return c.VirtualClient.Eval(ctx, script, keys, args)
}

// onThreeNodes runs f on a cluster that starts shortly before from, a time of day. It has Redis if
// modes names strict mode.
func onThreeNodes(t *testing.T, modes string, from time.Duration, f func(r *nodetest.Rig, nodes []*stint.Node, redis *countingClient)) {
	redis := &countingClient{}
	if strings.Contains(modes, "strict") {
		redis.VirtualClient = redistest.Start(t).VirtualClient()
	}
	nodetest.Run(t, func(r *nodetest.Rig) {
		start := time.Now().Truncate(24 * time.Hour).Add(24*time.Hour + from)
		time.Sleep(time.Until(start) - 5*time.Second)
		var nodes []*stint.Node
		for i := range 3 {
			cfg := r.Config(i)
			if redis.VirtualClient != nil {
				store, err := strict.New(redis, nil)
				if err != nil {
					r.Fatal(err)
				}
				cfg.Strict = store
			}
			nodes = append(nodes, r.Open(cfg))
		}
		r.AwaitCluster(nodes...)
		time.Sleep(time.Until(start))
		f(r, nodes, redis)
	})
}

// work calls wait in a loop on each worker for length. It returns when the calls succeeded, in order,
// and how often for each worker.
func work(r *nodetest.Rig, workers int, length time.Duration, wait func(ctx context.Context, worker int) error) (times []time.Time, served []int) {
	ctx, cancel := context.WithCancel(context.Background())
	defer time.AfterFunc(length, cancel).Stop()
	var mu sync.Mutex
	var wg sync.WaitGroup
	served = make([]int, workers)
	for i := range workers {
		wg.Go(func() {
			for {
				if err := wait(ctx, i); err != nil {
					if !errors.Is(err, context.Canceled) {
						r.Error(err)
					}
					return
				}
				mu.Lock()
				times = append(times, time.Now())
				served[i]++
				mu.Unlock()
			}
		})
		time.Sleep(10 * time.Millisecond) // longer than the replication lag
	}
	wg.Wait()
	return times, served
}

// mostWithin returns the highest number of times in any span.
func mostWithin(times []time.Time, span time.Duration) (most int) {
	first := 0
	for i, at := range times {
		for at.Sub(times[first]) >= span {
			first++
		}
		most = max(most, i-first+1)
	}
	return most
}

// longestPause returns the longest span between two consecutive times.
func longestPause(times []time.Time) (longest time.Duration) {
	for i := 1; i < len(times); i++ {
		longest = max(longest, times[i].Sub(times[i-1]))
	}
	return longest
}

// The day's quota runs out before midnight, and then all workers wait for it.
func TestWaitAllAcrossMidnight(t *testing.T) {
	testkit.Long(t)
	const transit = 10 * time.Millisecond // from a take to the worker
	for _, modes := range [][2]string{{"shared", "shared"}, {"owner", "owner"}, {"strict", "strict"}, {"owner", "strict"}} {
		t.Run(modes[0]+" and "+modes[1], func(t *testing.T) {
			onThreeNodes(t, modes[1], -130*time.Second, func(r *nodetest.Rig, nodes []*stint.Node, redis *countingClient) {
				minute := takeOf(r, "minute", "40/min algorithm=sliding-log ban=1h mode="+modes[0], 1)
				day := takeOf(r, "day", "70/day calendar=day ban=1h mode="+modes[1], 1)
				orders, midnight := [][]stint.Take{{minute, day}, {day, minute}}, time.Now().Add(130*time.Second)
				var idleCalls atomic.Int64
				time.AfterFunc(110*time.Second, func() { idleCalls.Add(-redis.calls.Load()) })
				time.AfterFunc(120*time.Second, func() { idleCalls.Add(redis.calls.Load()) })
				times, _ := work(r, 100, 200*time.Second, func(ctx context.Context, i int) error {
					return nodes[i%3].WaitAll(ctx, orders[i%2])
				})
				overshoot := 0
				if modes[0] == "shared" {
					overshoot = len(nodes) - 1
				}
				before, _ := slices.BinarySearchFunc(times, midnight, time.Time.Compare)
				after, most := len(times)-before, mostWithin(times, time.Minute-transit)
				t.Logf("%d before midnight, %d after, at most %d a minute; %d calls to Redis in 10 s", before, after, most, idleCalls.Load())
				if min(before, after) < 70 || max(before, after) > 70+overshoot || most < 40 || most > 40+overshoot {
					t.Error("want 70 a day and 40 a minute")
				}
				if idleCalls.Load() > 100 {
					t.Error("want a few calls per node and second")
				}
				for _, n := range nodes {
					for _, s := range n.Stats().Limits {
						if s.Denied != 0 {
							t.Errorf("%s has %d denials", s.Name, s.Denied)
						}
					}
				}
			})
		})
	}
}

func TestWaitAllKeepsThePace(t *testing.T) {
	testkit.Long(t)
	const length = 10 * time.Second
	for _, mode := range []string{"shared", "owner", "strict"} {
		for _, tc := range []struct {
			tight, loose string
			n            int64
			perSecond    int // calls
			most         int // in any second
		}{
			{"1/s algorithm=sliding-log", "1/500ms algorithm=fixed-window", 1, 1, 1},
			{"4/s burst=1", "4/s burst=1", 1, 4, 4},
			{"4/s algorithm=leaky-bucket", "1000/day", 1, 4, 4},
			{"4/s algorithm=leaky-bucket", "5/s algorithm=leaky-bucket", 1, 4, 4},
			{"2/s algorithm=sliding-log", "10/s algorithm=leaky-bucket", 1, 2, 2},
			{"7/s algorithm=fixed-window", "1000/min algorithm=sliding-window", 3, 2, 4},
		} {
			t.Run(fmt.Sprint(mode, "/", tc.tight, " and ", tc.loose), func(t *testing.T) {
				onThreeNodes(t, mode, 0, func(r *nodetest.Rig, nodes []*stint.Node, _ *countingClient) {
					takes := []stint.Take{takeOf(r, "tight", tc.tight+" mode="+mode, tc.n), takeOf(r, "loose", tc.loose+" mode="+mode, tc.n)}
					times, served := work(r, 3, length-time.Millisecond, func(ctx context.Context, i int) error { return nodes[i].WaitAll(ctx, takes) })
					want, most := tc.perSecond*int(length.Seconds()), mostWithin(times, 970*time.Millisecond)
					if len(times)*100 < want*95 || most > tc.most || slices.Min(served) < want/5 {
						t.Errorf("served %v, at most %d a second; want even shares of %d, at most %d a second", served, most, want, tc.most)
					}
				})
			})
		}
	}
}

func TestWaitAllForThreeLimits(t *testing.T) {
	for _, mode := range []string{"shared", "owner", "strict"} {
		t.Run(mode, func(t *testing.T) {
			onThreeNodes(t, mode, 0, func(r *nodetest.Rig, nodes []*stint.Node, _ *countingClient) {
				takes := []stint.Take{
					takeOf(r, "pace", "2/s algorithm=sliding-log mode="+mode, 1),
					takeOf(r, "hour", "1000/h algorithm=sliding-log mode="+mode, 1), takeOf(r, "day", "1000/day algorithm=sliding-log mode="+mode, 2),
				}
				times, _ := work(r, 3, 10*time.Second-time.Millisecond, func(ctx context.Context, i int) error { return nodes[i].WaitAll(ctx, takes) })
				overshoot := 0
				if mode == "shared" { // as with Wait, the first events that return can be exceeded by one
					overshoot = 1
				}
				if most := mostWithin(times, 970*time.Millisecond); len(times) < 19 || len(times) > 20+overshoot || most > 2+overshoot {
					t.Errorf("served %d, at most %d a second; want 20, at most 2 a second, and %d more", len(times), most, overshoot)
				}
				time.Sleep(time.Second)
				for _, take := range takes[1:] {
					if usage, err := nodes[0].Usage(r.Context(), take.Key, take.Limit); err != nil || usage.Used != take.N*int64(len(times)) {
						t.Errorf("%s: used %d, %v, after %d calls", take.Limit.Name, usage.Used, err, len(times))
					}
				}
			})
		})
	}
}

// Each tenant has a worker on every node, and all tenants share a second limit.
//
// In owner mode, a waiter gets its turn from its node's copy of a key, which can lag, so two waiters can have a turn for
// a tenant's one event. The loser keeps its place at a common log until the tenant's next event, a second later. That stall
// wastes up to 4 of the log's 5 events, since the winner has used one. Stalls depend on which nodes own the keys, which is
// random. They gather at the start, when all nodes queue the tenants in the same order, and a run can have several.
// Those cases therefore last until the tolerance of 10% covers five stalls, and check the length of each.
func TestWaitAllForTenantAndCommonLimits(t *testing.T) {
	testkit.Long(t)
	const longestStall = time.Second + 100*time.Millisecond // the tenant's period, and one poll of the line of nodes
	for _, modes := range [][2]string{{"shared", "shared"}, {"owner", "owner"}, {"owner", "shared"}, {"strict", "strict"}} {
		for _, tc := range []struct {
			tenant, common string
			tenants        int
			perSecond      int // of the tighter limit, for all tenants
		}{
			{"1/s algorithm=sliding-log", "5/s algorithm=sliding-log", 10, 5},
			{"1/s", "5/s burst=1", 10, 5},
			{"1/s", "10/s burst=1", 6, 6},
			{"2/s algorithm=leaky-bucket", "10/s algorithm=leaky-bucket", 8, 10},
			{"5/s algorithm=sliding-log", "100000/s", 8, 40},
		} {
			t.Run(fmt.Sprint(modes[0], " and ", modes[1], "/", tc.tenant, " and ", tc.common), func(t *testing.T) {
				onThreeNodes(t, modes[1], 0, func(r *nodetest.Rig, nodes []*stint.Node, _ *countingClient) {
					tenant, common := takeOf(r, "tenant", tc.tenant+" ban=1h mode="+modes[0], 1), takeOf(r, "common", tc.common+" ban=1h mode="+modes[1], 1)
					length := 10 * time.Second
					canStall := modes[0] == "owner" && common.Limit.Algorithm == stint.SlidingLog
					if canStall {
						length = 40 * time.Second
					}
					times, _ := work(r, 3*tc.tenants, length-time.Millisecond, func(ctx context.Context, i int) error {
						return nodes[i%3].WaitAll(ctx, []stint.Take{common, {Limit: tenant.Limit, Key: fmt.Sprint(i / 3)}})
					})
					want, most := tc.perSecond*int(length.Seconds()), mostWithin(times, 970*time.Millisecond)
					overshoot := 0 // of a second
					if modes[1] == "shared" {
						overshoot = len(nodes) - 1
					}
					if len(times)*100 < want*90 || len(times)*100 > want*110 || most > int(common.Limit.Events)+overshoot {
						t.Errorf("served %d, at most %d a second; want %d", len(times), most, want)
					}
					pause := longestPause(times)
					t.Logf("served %d of %d, longest pause %v", len(times), want, pause)
					if canStall && pause > longestStall {
						t.Errorf("nobody was served for %v, want at most %v", pause, longestStall)
					}
				})
			})
		}
	}
}

// The common limit has room, but the two tenants' events come due close together.
func TestWaitAllSharesATenantAmongNodes(t *testing.T) {
	testkit.Long(t)
	for _, mode := range []string{"shared", "owner", "strict"} {
		for _, rates := range [][2]string{{"1/s", "5/s burst=1"}, {"1/s algorithm=sliding-log", "3/s algorithm=sliding-log"}} {
			t.Run(fmt.Sprint(mode, rates), func(t *testing.T) {
				onThreeNodes(t, mode, 0, func(r *nodetest.Rig, nodes []*stint.Node, _ *countingClient) {
					tenant, common := takeOf(r, "tenant", rates[0]+" mode="+mode, 1), takeOf(r, "common", rates[1]+" mode="+mode, 1)
					_, served := work(r, 6, 30*time.Second, func(ctx context.Context, i int) error {
						return nodes[i%3].WaitAll(ctx, []stint.Take{common, {Limit: tenant.Limit, Key: fmt.Sprint(i / 3)}})
					})
					if slices.Min(served) < 4 {
						t.Errorf("served %v, want about 10 each", served)
					}
				})
			})
		}
	}
}

// impatient is a context that ends once it has been checked a thousand times, because a busy loop would
// stop virtual time.
type impatient struct {
	context.Context
	checks atomic.Int64
}

func (c *impatient) Err() error {
	if c.checks.Add(1) > 1000 {
		return context.Canceled
	}
	return nil
}

// A node's copy of a key can lag behind its owner, and then shows no need to wait.
func TestWaitAllPausesAfterAnUnexpectedDelay(t *testing.T) {
	onThreeNodes(t, "owner", 0, func(r *nodetest.Rig, nodes []*stint.Node, _ *countingClient) {
		r.Net.SetFaults(memnet.Faults{}) // a call to the owner takes no time
		log, pace := takeOf(r, "log", "2/s algorithm=sliding-log mode=owner", 1), takeOf(r, "pace", "10/s algorithm=leaky-bucket mode=owner", 1)
		for i := range 40 { // each pair of keys twice, with various owners
			log.Key, pace.Key = fmt.Sprint("log", i/2), fmt.Sprint("pace", i/2)
			if err := nodes[0].WaitAll(&impatient{Context: r.Context()}, []stint.Take{log, pace}); err != nil {
				r.Fatalf("call %d does not pause between attempts: %v", i, err)
			}
		}
	})
}

// Wait books a place in a leaky bucket, and passes it on. WaitAll books none, so a take gets that place.
func TestCanceledWaiterLosesNoPlace(t *testing.T) {
	testkit.Long(t)
	for _, mode := range []string{"shared", "owner", "strict"} {
		for limits, want := range map[int]time.Duration{1: time.Second, 2: 2 * time.Second} {
			t.Run(fmt.Sprint(mode, "/", limits, " limits"), func(t *testing.T) {
				onThreeNodes(t, mode, 0, func(r *nodetest.Rig, nodes []*stint.Node, _ *countingClient) {
					takes := []stint.Take{takeOf(r, "pace", "1/s algorithm=leaky-bucket burst=10 mode="+mode, 1), takeOf(r, "day", "100/day mode="+mode, 1)}
					start := time.Now()
					nodes[0].Allow("k", takes[0].Limit)
					ctx, cancel := context.WithCancel(r.Context())
					var first sync.WaitGroup
					defer first.Wait()
					first.Go(func() { _ = nodes[0].WaitAll(ctx, takes[:limits]) })
					time.Sleep(100 * time.Millisecond)
					delay := nodes[0].Allow("k", takes[0].Limit).Delay // a booked place cannot be refunded now
					if taken := (time.Since(start) + delay).Round(100 * time.Millisecond); taken != 3*time.Second-want {
						t.Errorf("the take's place is at %v, want %v", taken, 3*time.Second-want)
					}
					time.AfterFunc(100*time.Millisecond, cancel)
					if err := nodes[0].WaitAll(r.Context(), takes[:limits]); err != nil || time.Since(start).Round(100*time.Millisecond) != want {
						t.Errorf("got %v after %v, want the other place after %v", err, time.Since(start), want)
					}
					if usage, err := nodes[0].Usage(r.Context(), "k", takes[1].Limit); err != nil || usage.Used != int64(limits-1) {
						t.Errorf("the quota has usage %d, %v, want %d", usage.Used, err, limits-1)
					}
				})
			})
		}
	}
}

// Both limits have the same period, and a caller must not wait for the user's at the front of the common queue.
func TestWaitAllLeavesABusyKeyToOthers(t *testing.T) {
	testkit.Long(t)
	for _, mode := range []string{"shared", "owner", "strict"} {
		for _, names := range [][2]string{{"a", "b"}, {"b", "a"}} {
			t.Run(fmt.Sprint(mode, names), func(t *testing.T) {
				onThreeNodes(t, mode, 0, func(r *nodetest.Rig, nodes []*stint.Node, _ *countingClient) {
					common, user := takeOf(r, names[0], "5/s algorithm=sliding-log mode="+mode, 1), takeOf(r, names[1], "1/s algorithm=sliding-log mode="+mode, 1)
					user.Key = "user"
					calls := [][]stint.Take{{common, user}, {common}}
					times, served := work(r, 6, 20*time.Second-time.Millisecond, func(ctx context.Context, i int) error { return nodes[i%3].WaitAll(ctx, calls[i/3]) })
					if both := served[0] + served[1] + served[2]; len(times) < 90 || both < 7 {
						t.Errorf("served %v, want about 100, and a third or more of the user's 20", served)
					}
				})
			})
		}
	}
}

// Callers of Wait keep both limits exhausted, and out of phase.
func TestWaitAllAndWaitShareLimits(t *testing.T) {
	for _, rate := range []string{"1/s algorithm=sliding-log", "1/s", "1/s algorithm=leaky-bucket", "5/s algorithm=sliding-log", "5/s algorithm=leaky-bucket"} {
		t.Run(rate, func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				node, a, b := r.Standalone(), takeOf(r, "a", rate, 1), takeOf(r, "b", rate, 1)
				calls := [][]stint.Take{{a}, {b}, {a, b}, {b, a}}
				_, served := work(r, len(calls), time.Minute, func(ctx context.Context, i int) error { return node.WaitAll(ctx, calls[i]) })
				if slices.Min(served) < 8 {
					t.Errorf("served %v, want at least 8 each", served)
				}
			})
		})
	}
}

func TestWaitAllSharesWithWaitOnOtherNodes(t *testing.T) {
	testkit.Long(t)
	for _, mode := range []string{"shared", "owner", "strict"} {
		for _, rate := range []string{"2/s burst=1", "2/s algorithm=sliding-log"} {
			t.Run(mode+"/"+rate, func(t *testing.T) {
				onThreeNodes(t, mode, 0, func(r *nodetest.Rig, nodes []*stint.Node, _ *countingClient) {
					pace, day := takeOf(r, "pace", rate+" mode="+mode, 1), takeOf(r, "day", "1000/day mode="+mode, 1)
					calls := [][]stint.Take{{pace}, {pace, day}, {day, pace}}
					_, served := work(r, 3, 9*time.Second, func(ctx context.Context, i int) error { return nodes[i].WaitAll(ctx, calls[i]) })
					if slices.Min(served) < 4 {
						t.Errorf("served %v, want about 6 each", served)
					}
				})
			})
		}
	}
}

func TestCanceledWaitAllConsumesNothing(t *testing.T) {
	nodetest.EachAlgorithm(t, func(r *nodetest.Rig, l stint.Limit) {
		node, other := r.Standalone(), takeOf(r, "other", "10/day algorithm=sliding-log", 1)
		if d := node.AllowN("k", l, 100); !d.OK {
			r.Fatal(d)
		}
		ctx, cancel := context.WithCancel(context.Background())
		defer time.AfterFunc(40*time.Second, cancel).Stop() // a bucket has regained one event
		if err := node.WaitAll(ctx, []stint.Take{other, {Limit: l, Key: "k", N: 2}}); !errors.Is(err, context.Canceled) {
			r.Errorf("got %v, want context.Canceled", err)
		}
		r.CheckRemaining(10, "k", other.Limit, node)
		if l.Algorithm == stint.TokenBucket || l.Algorithm == stint.LeakyBucket {
			r.CheckRemaining(1, "k", l, node)
		}
	})
}

func TestWaitAllServesInOrder(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		node, a, b := r.Standalone(), takeOf(r, "a", "1/s", 1), takeOf(r, "b", "1000/day algorithm=sliding-log", 1)
		calls, order := [][]stint.Take{{a, b}, {a}, {b, a}}, make(chan int, 12)
		for i := range cap(order) {
			go func() {
				if err := node.WaitAll(context.Background(), calls[i%3]); err != nil {
					t.Error(err)
				}
				order <- i
			}()
			synctest.Wait()
		}
		for want := range cap(order) {
			if got := <-order; got != want {
				t.Errorf("caller %d was served in place %d", got, want)
			}
		}
	})
}

func TestWaitAllDoesNotHoldUpOtherKeys(t *testing.T) {
	for _, common := range []string{"10/s burst=1", "1000/day algorithm=sliding-log"} {
		nodetest.Run(t, func(r *nodetest.Rig) {
			node, all, user := r.Standalone(), takeOf(r, "all", common, 1), takeOf(r, "user", "1/h", 1)
			_, served := work(r, 10, 2*time.Second, func(ctx context.Context, i int) error {
				return node.WaitAll(ctx, []stint.Take{all, {Limit: user.Limit, Key: fmt.Sprint(i)}})
			})
			if slices.Min(served) != 1 || slices.Max(served) != 1 {
				t.Errorf("%s: served %v, want each user once", common, served)
			}
		})
	}
}

// Both tenants have waited for the common quota until midnight, when it became plentiful.
func TestWaitAllDoesNotHoldUpARenewedQuota(t *testing.T) {
	testkit.Long(t)
	for _, mode := range []string{"shared", "owner", "strict"} {
		t.Run(mode, func(t *testing.T) {
			onThreeNodes(t, mode, -2*time.Second, func(r *nodetest.Rig, nodes []*stint.Node, _ *countingClient) {
				day := takeOf(r, "day", "1000/day calendar=day mode="+mode, 1)
				tenants := []stint.Take{takeOf(r, "slow", "1/h mode="+mode, 1), takeOf(r, "fast", "2/s burst=1 mode="+mode, 1)}
				nodes[0].AllowN("k", day.Limit, 1000)
				nodes[0].Allow("k", tenants[0].Limit)
				r.Sync()
				_, served := work(r, 6, 12*time.Second, func(ctx context.Context, i int) error {
					return nodes[i%3].WaitAll(ctx, []stint.Take{day, tenants[i/3]})
				})
				if slices.Min(served[3:]) < 4 {
					t.Errorf("served %v of the fast tenant, want about 7 each", served[3:])
				}
			})
		})
	}
}

// The fast tenant could empty each window while the slow one waits for its next event. That wait is longest if the
// slow tenant's workers, which the window wakes together, all take its one event before they hear of each other.
func TestWaitAllSharesARenewedWindow(t *testing.T) {
	testkit.Long(t)
	for _, delay := range []time.Duration{time.Millisecond, 2 * time.Millisecond} {
		onThreeNodes(t, "shared", 0, func(r *nodetest.Rig, nodes []*stint.Node, _ *countingClient) {
			r.Net.SetFaults(memnet.Faults{Delay: delay})
			window := takeOf(r, "window", "40/20s algorithm=fixed-window", 1)
			tenants := []stint.Take{takeOf(r, "slow", "2/s burst=1", 1), takeOf(r, "fast", "100/s", 1)}
			_, served := work(r, 6, 75*time.Second, func(ctx context.Context, i int) error {
				return nodes[i%3].WaitAll(ctx, []stint.Take{window, tenants[i/3]})
			})
			if slow := served[0] + served[1] + served[2]; slow < 30 {
				r.Errorf("with a delay of %v, served %v, want about 60 for the slow tenant's three workers", delay, served)
			}
		})
	}
}

// Tenants' workers are sent back again and again, by the limits of their tenant and a common pace.
func TestRestartedWaitAllDoesNotHoldUpAQuota(t *testing.T) {
	testkit.Long(t)
	for _, mode := range []string{"shared", "owner", "strict"} {
		t.Run(mode, func(t *testing.T) {
			onThreeNodes(t, mode, 0, func(r *nodetest.Rig, nodes []*stint.Node, _ *countingClient) {
				day := takeOf(r, "day", "1000/day calendar=day mode="+mode, 1)
				tenant, pace := takeOf(r, "tenant", "6/min burst=1 mode="+mode, 1), takeOf(r, "pace", "1/s mode="+mode, 1)
				work(r, 15, 45*time.Second, func(ctx context.Context, i int) error {
					if i < 12 {
						return nodes[i%3].WaitAll(ctx, []stint.Take{day, pace, {Limit: tenant.Limit, Key: fmt.Sprint(i / 3)}})
					}
					time.Sleep(time.Second)
					start := time.Now()
					err := nodes[i%3].Wait(ctx, day.Key, day.Limit, 1)
					if waited := time.Since(start); waited > 3*time.Second {
						t.Errorf("a caller waited %v for the quota alone", waited)
					}
					return err
				})
			})
		})
	}
}

// The second limit runs out while the first caller has a place in the bucket. With a delay in each call to
// Redis, the first callers are back in the queue before the last has seen that place.
func TestWaitAllDropsAPlaceThatNobodyCanUse(t *testing.T) {
	for _, rate := range []string{"1/s", "1/s algorithm=leaky-bucket burst=10"} {
		t.Run(rate, func(t *testing.T) {
			onThreeNodes(t, "strict", 0, func(r *nodetest.Rig, nodes []*stint.Node, redis *countingClient) {
				redis.delay.Store(int64(time.Millisecond))
				pace, common := takeOf(r, "pace", rate+" mode=strict", 1), takeOf(r, "common", "100/6s algorithm=fixed-window mode=strict", 1)
				time.AfterFunc(1500*time.Millisecond, func() { nodes[0].AllowN("k", common.Limit, 98) })
				times, _ := work(r, 30, 8500*time.Millisecond, func(ctx context.Context, _ int) error {
					return nodes[0].WaitAll(ctx, []stint.Take{pace, common})
				})
				if most := mostWithin(times, 900*time.Millisecond); len(times) != 5 || most > 1 || redis.calls.Load() > 1000 {
					t.Errorf("served %d, at most %d a second, with %d calls to Redis; want 5, 1 and a few hundred", len(times), most, redis.calls.Load())
				}
			})
		})
	}
}

func TestWaitAllBoundsItsQueue(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		node, a, b := r.Standalone(), takeOf(r, "a", "1/h", 1), takeOf(r, "b", "10/day algorithm=sliding-log", 1)
		ctx, cancel := context.WithCancel(context.Background())
		var wg sync.WaitGroup
		for range 1001 { // the first is served
			wg.Go(func() { _ = node.WaitAll(ctx, []stint.Take{a, b}) })
			synctest.Wait()
		}
		if err := node.WaitAll(ctx, []stint.Take{b, a}); !errors.Is(err, stint.ErrQueueFull) {
			t.Errorf("got %v, want ErrQueueFull", err)
		}
		cancel()
		wg.Wait()
		r.CheckRemaining(9, b.Key, b.Limit, node)
	})
}
