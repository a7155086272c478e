package takertest

import (
	"context"
	"math"
	"math/rand/v2"
	"time"

	"github.com/stint-go/stint"
)

// Charge sends a pending write with a peek.
func (s store) Charge(ctx context.Context, key string, l stint.Limit, n int64) (stint.Decision, error) {
	d, _, err := s.decideOne(ctx, stint.StoreAsk{
		Limit: l, Key: key, N: 1, Verb: stint.StorePeek, Owed: n, Charge: true, Incarnation: rand.Uint64(), Sequence: 1,
	})
	return d, err
}

// charge calls Charge on the next Taker, checks the decision and syncs.
func (r *Rig) charge(l stint.Limit, n int64) stint.Decision {
	r.Helper()
	d, err := r.next().Charge(bg, r.key(), l, n)
	r.must(err)
	r.checkInvariants(d, l, 1)
	r.Sync()
	return d
}

// charges checks that charges count in full, even concurrent ones of many bursts.
func charges(r *Rig, l stint.Limit) {
	for _, n := range []int64{30, 0} {
		if d := r.charge(l, n); !d.OK || d.Remaining != 70 {
			r.Errorf("Charge(%d): got %+v, want 70 remaining", n, d)
		}
	}
	r.checkRemaining(70, r.key(), l)
	costs, done := []int64{5000, 10, 20, 3000, 1, 9}, make(chan struct{})
	for _, n := range costs {
		taker := r.next()
		go func() {
			if d, err := taker.Charge(bg, r.key(), l, n); err != nil || n > 70 && d.OK {
				r.Errorf("Charge(%d): got %+v, %v", n, d, err)
			}
			done <- struct{}{}
		}()
	}
	for range costs {
		<-done
	}
	r.Sync()
	r.checkRemaining(0, r.key(), l)
	_, err := r.next().Return(bg, r.key(), l, 8000)
	r.must(err)
	r.Sync()
	r.checkRemaining(30, r.key(), l)

	for range 2 {
		r.charge(l, math.MaxInt64)
		r.checkRemaining(0, r.key(), l)
	}
}

// chargeDebt checks that every Taker reports the wait that a charge causes.
func chargeDebt(r *Rig) {
	l, since := stint.PerMinute(50).WithName("debt").WithMode(r.Mode), time.Now()
	r.take(r.key(), l, 50)
	r.checkCountdown("RetryAfter of a charge of 30", r.charge(l, 30).RetryAfter, 37200*time.Millisecond, since)
	r.charge(l, 5000)
	for range r.Takers {
		r.checkCountdown("RetryAfter behind 100 more bursts", r.peek(r.key(), l, 1).RetryAfter, 6037200*time.Millisecond, since)
	}
}
