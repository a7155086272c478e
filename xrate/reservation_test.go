package xrate_test

import (
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/time/rate"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/xrate"
)

func ExampleLimiter_ReserveN() {
	node, err := stint.Open(stint.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close(context.Background())

	limiter := xrate.NewLimiter(node, "reports", rate.Every(time.Hour), 1)
	for range 3 {
		now := time.Now()
		r := limiter.ReserveN(now, 1)
		if delay := r.DelayFrom(now); delay > 0 {
			r.CancelAt(now)
			fmt.Println("retry in", delay.Round(time.Hour))
			continue
		}
		fmt.Println("allowed")
	}
	// Output:
	// allowed
	// retry in 1h0m0s
	// retry in 1h0m0s
}

func TestReservationsMatchRatePackage(t *testing.T) {
	random := rand.New(rand.NewPCG(testkit.Seed(t), 3))
	nodetest.Run(t, func(r *nodetest.Rig) {
		node := r.Standalone()
		for _, limit := range []rate.Limit{2.5, 10, 1000, rate.Inf} {
			for _, burst := range []int{1, 2, 5} {
				ours, theirs := xrate.NewLimiter(node, fmt.Sprint("api", random.Int()), limit, burst), rate.NewLimiter(limit, burst)
				for i := range 300 {
					time.Sleep(time.Duration(random.Int64N(200e6)))
					n := random.IntN(burst + 2)
					got, want := ours.ReserveN(time.Now(), n), theirs.ReserveN(time.Now(), n)
					if got.OK() != want.OK() || (got.Delay()-want.Delay()).Abs() > time.Microsecond {
						r.Fatalf("rate %v, burst %d, call %d for %d: got %t, %v; want %t, %v", limit, burst, i, n, got.OK(), got.Delay(), want.OK(), want.Delay())
					}
					if random.IntN(2) == 0 {
						time.Sleep(time.Duration(random.IntN(2)) * 50 * time.Millisecond)
						got.Cancel()
						got.Cancel()
						want.Cancel()
					}
				}
			}
		}
	})
}

func TestDeniedReservationNeverActs(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		node := r.Standalone()
		bucket, window := node.Limiter(stint.PerHour(1)), node.Limiter(stint.PerHour(1).WithAlgorithm(stint.FixedWindow))
		window.Allow("k")
		if err := bucket.Ban(r.Context(), "banned", time.Hour); err != nil {
			r.Fatal(err)
		}
		for name, res := range map[string]*xrate.Reservation{
			"zero":        new(xrate.Reservation),
			"negative":    xrate.ForKey(bucket, "k").ReserveN(time.Now(), -1),
			"too many":    xrate.ForKey(bucket, "k").ReserveN(time.Now(), 2),
			"banned":      xrate.ForKey(bucket, "banned").Reserve(),
			"full window": xrate.ForKey(window, "k").Reserve(),
			"no burst":    xrate.NewLimiter(node, "none", 1, 0).Reserve(),
			"invalid":     xrate.NewLimiter(node, "POST /login", 1, 1).Reserve(),
			"concurrency": xrate.ForKey(node.Limiter(stint.Concurrent(1)), "k").Reserve(),
		} {
			if res.Cancel(); res.OK() || res.Delay() != rate.InfDuration {
				r.Errorf("%s: got %t, %v", name, res.OK(), res.Delay())
			}
		}
	})
}

func TestRejectedReservationsLeaveTheRate(t *testing.T) {
	testkit.Long(t)
	for _, mode := range []stint.Mode{stint.Shared, stint.Owner} {
		for _, burst := range []int{1, 5} {
			nodetest.Run(t, func(r *nodetest.Rig) {
				nodes, random, reference := r.Cluster(3), testkit.Rand(r), rate.NewLimiter(10, burst)
				var callers sync.WaitGroup
				var got atomic.Int64
				var want int64
				for range 1500 {
					time.Sleep(time.Duration(random.Int64N(6e6)))
					if reference.Allow() {
						want++
					}
					l := xrate.ForKey(nodes[random.IntN(3)].Limiter(xrate.Limit(10, burst).WithMode(mode)), "k")
					callers.Go(func() {
						if res := l.Reserve(); res.Delay() > 0 {
							res.Cancel()
						} else {
							got.Add(1)
						}
					})
				}
				callers.Wait()
				r.Logf("%v, burst %d: allowed %d, x/time/rate %d", mode, burst, got.Load(), want)
				if off := got.Load() - want; off < -3 || off > 3 {
					r.Fail()
				}
			})
		}
	}
}

func TestLongQueueIsSharedAndSurvivesAJoin(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes := r.Cluster(2)
		first, second := xrate.NewLimiter(nodes[0], "api", 10, 1), xrate.NewLimiter(nodes[1], "api", 10, 1)
		end := time.Now().Add(100 * time.Second)
		for range 1000 {
			first.Reserve()
		}
		check := func(who string, l *xrate.Limiter) {
			r.Sync()
			if got, want := l.Reserve().Delay(), time.Until(end); (got - want).Abs() > 200*time.Millisecond {
				r.Errorf("%s: delay %v, want %v", who, got, want)
			}
		}
		check("peer", second)
		time.Sleep(20 * time.Second)
		nodes = append(nodes, r.Open(r.Config(2)))
		r.AwaitCluster(nodes...)
		check("new node", xrate.NewLimiter(nodes[2], "api", 10, 1))
	})
}
