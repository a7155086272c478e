package xrate_test

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"golang.org/x/time/rate"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/xrate"
)

func ExampleLimit() {
	fmt.Println(xrate.Limit(10, 5))
	fmt.Println(xrate.Limit(2.5, 1))
	fmt.Println(xrate.Limit(rate.Every(7*time.Second), 3))
	fmt.Println(xrate.Limit(rate.Inf, 0))
	fmt.Println(xrate.Limit(10, 0))
	// Output:
	// 10/s burst=5
	// 150/min burst=1
	// 1/7s burst=3
	// unlimited
	// blocked
}

func TestLimitIsValidAndPrecise(t *testing.T) {
	for r := 1e-12; r < 1e22; r *= 1.07 {
		for _, burst := range []int{1, 7, 8, 1e6, math.MaxInt} {
			l := xrate.Limit(rate.Limit(r), burst)
			if err := l.Validate(); err != nil {
				t.Fatalf("rate %v, burst %d: %v", r, burst, err)
			}
			if got := float64(l.Events) / l.Per.Seconds(); r > 4e-9 && r < 1e18 && math.Abs(got/r-1) > 2e-12 {
				t.Fatalf("rate %v became %v", r, l)
			}
			if float64(burst)/r < 2e9 && l.Burst != int64(burst) {
				t.Fatalf("rate %v, burst %d became %v", r, burst, l)
			}
		}
	}
	if xrate.Limit(rate.Limit(math.NaN()), 1).Validate() == nil {
		t.Error("NaN gave a valid limit")
	}
}

type limiter interface {
	Allow() bool
	Wait(context.Context) error
	WaitN(context.Context, int) error
}

type outcome struct {
	ok bool
	at time.Duration
}

// replay makes the same random calls on any limiter.
func replay(seed uint64, l limiter) (outcomes []outcome) {
	random, start := rand.New(rand.NewPCG(seed, 2)), time.Now()
	for range 300 {
		time.Sleep(time.Duration(random.Int64N(30e6)))
		ctx, cancel := context.WithTimeout(context.Background(), time.Duration(random.Int64N(400e6)-40e6))
		var ok bool
		switch random.IntN(3) {
		case 0:
			ok = l.Allow()
		case 1:
			ok = l.Wait(ctx) == nil
		case 2:
			ok = l.WaitN(ctx, random.IntN(7)) == nil
		}
		cancel()
		outcomes = append(outcomes, outcome{ok, time.Since(start)})
	}
	return outcomes
}

func TestMatchesRatePackage(t *testing.T) {
	seed := testkit.Seed(t)
	for _, limit := range []rate.Limit{-1, 0, math.Pi, 10, rate.Every(7 * time.Millisecond), 1e30, rate.Inf} {
		for _, burst := range []int{0, 1, 5} {
			nodetest.Run(t, func(r *nodetest.Rig) {
				want := replay(seed, rate.NewLimiter(limit, burst))
				for i, got := range replay(seed, xrate.NewLimiter(r.Standalone(), "api", limit, burst)) {
					if got.ok != want[i].ok || (got.at-want[i].at).Abs() > time.Microsecond {
						r.Fatalf("rate %v, burst %d, call %d: got %v, want %v", limit, burst, i, got, want[i])
					}
				}
			})
		}
	}
}

func TestWaitersAreNotBounded(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		l, start := xrate.NewLimiter(r.Standalone(), "api", 1000, 1), time.Now()
		var wg sync.WaitGroup
		for range 1501 {
			wg.Go(func() {
				if err := l.Wait(r.Context()); err != nil {
					r.Error(err)
				}
			})
		}
		if wg.Wait(); time.Since(start) != 1500*time.Millisecond {
			r.Errorf("took %v, want 1.5s", time.Since(start))
		}
	})
}

func TestNodesShareOneBudget(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		hourly := rate.Every(time.Hour)
		for i, node := range r.Cluster(3) {
			shared := xrate.NewLimiter(node, "api", hourly, 2).Allow()
			owner := xrate.ForKey(node.Limiter(xrate.Limit(hourly, 2).WithMode(stint.Owner)), "k").Allow()
			if want := i < 2; shared != want || owner != want {
				r.Errorf("node %d: shared %t, owner %t, want %t", i, shared, owner, want)
			}
			r.Sync()
		}
	})
}

func TestHopelessDeadlineFailsAtOnce(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		l := xrate.NewLimiter(r.Standalone(), "slow", 1, 1)
		others, cancel := context.WithCancel(r.Context())
		defer cancel()
		for range 1200 {
			go l.Wait(others)
		}
		time.Sleep(time.Millisecond)
		ctx, cancelLast := context.WithTimeout(r.Context(), 1100*time.Second)
		defer cancelLast()
		start := time.Now()
		if err := l.Wait(ctx); err == nil || time.Since(start) != 0 {
			t.Errorf("got %v after %v, want an error at once", err, time.Since(start))
		}
	})
}
