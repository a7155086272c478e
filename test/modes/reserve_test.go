package modes_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/time/rate"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/xrate"
)

func TestReservationPatterns(t *testing.T) {
	testkit.Long(t)
	for _, v := range variants {
		if v.has(allowsAll | deniesAll) {
			continue
		}
		t.Run(v.name, func(t *testing.T) {
			var e environment
			if strings.HasPrefix(v.name, "strict") && !v.has(storeErrors) {
				e.redis = redistest.Start(t).VirtualClient()
			}
			limit, err := stint.ParseLimit("1/s burst=5 name=api " + v.options)
			if err != nil {
				t.Fatal(err)
			}
			nodetest.Run(t, func(r *nodetest.Rig) {
				e.Rig = r
				var limiters []*stint.Limiter
				for _, node := range v.setUp(&e) {
					limiters = append(limiters, node.Limiter(limit))
				}
				if limit.Mode == stint.Local {
					limiters = limiters[:1]
				}
				rejectIfDelayed(r, limiters[0], v.has(writesLater))
				reserveAndSleep(r, limiters)
				cancelInQueue(r, limiters[0])
			})
		})
	}
}

func rejectIfDelayed(r *nodetest.Rig, l *stint.Limiter, writesLater bool) {
	most := int64(5)
	if writesLater {
		most += int64(l.Limit().Near * 5)
	}
	for name, allows := range map[string]func(key string) bool{
		"root": func(key string) bool {
			res, err := l.Reserve(r.Context(), key, 1)
			return err == nil && res.Delay == 0
		},
		"without Cancel": func(key string) bool { return xrate.ForKey(l, key).Reserve().Delay() == 0 },
		"with Cancel": func(key string) bool {
			now := time.Now()
			res := xrate.ForKey(l, key).ReserveN(now, 1)
			if res.DelayFrom(now) > 0 {
				res.Cancel()
			}
			return res.DelayFrom(now) == 0
		},
	} {
		var callers sync.WaitGroup
		var allowed atomic.Int64
		for range 100 {
			callers.Go(func() {
				if allows(name) {
					allowed.Add(1)
				}
			})
		}
		if callers.Wait(); allowed.Load() < 5 || allowed.Load() > most {
			r.Errorf("%s: allowed %d of 100, want 5 to %d", name, allowed.Load(), most)
		}
	}
}

// reserveAndSleep keeps a queue that is longer than the usual cap on debt.
func reserveAndSleep(r *nodetest.Rig, limiters []*stint.Limiter) {
	var callers sync.WaitGroup
	start := time.Now()
	for i := range 30 {
		l := xrate.ForKey(limiters[i%len(limiters)], "sleep")
		callers.Go(func() {
			for range 2 {
				res := l.Reserve()
				if !res.OK() {
					r.Error("a reservation was denied")
					return
				}
				time.Sleep(res.Delay())
			}
		})
		time.Sleep(10 * time.Millisecond)
	}
	if callers.Wait(); !near(time.Since(start), 55*time.Second) {
		r.Errorf("60 events took %v, want 55s", time.Since(start))
	}
}

func cancelInQueue(r *nodetest.Rig, l *stint.Limiter) {
	for later := range 5 {
		ours, theirs := xrate.ForKey(l, fmt.Sprint("cancel", later)), rate.NewLimiter(1, 5)
		reserve := func(n int) (*xrate.Reservation, *rate.Reservation) {
			return ours.ReserveN(time.Now(), n), theirs.ReserveN(time.Now(), n)
		}
		reserve(5)
		got, want := reserve(3)
		reserve(later)
		r.Sync()
		got.Cancel()
		want.Cancel()
		if got, want = reserve(2); !near(got.Delay(), want.Delay()) {
			r.Errorf("canceled before %d events: next delay %v, want %v", later, got.Delay(), want.Delay())
		}
	}
}
