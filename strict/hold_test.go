package strict

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/engine/storeapi"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// The rate's T is not a whole number of microseconds, unlike those of the property test.
func TestLateSettleOfABucket(t *testing.T) {
	s, c := underClock(t, redistest.Start(t), nil)
	l := stint.PerMinute(700)
	const start = 1_700_000_000_000_000
	for i, tt := range []struct{ held, seconds, taken, actual, used int64 }{
		{700, 130, 700, 10, 700}, // the hold had refilled
		{700, 30, 350, 10, 350},  // half of it had
		{1, 70, 0, 600, 599},
		{100, 0, 0, 7000, 7000}, // more than one burst of debt
	} {
		key := fmt.Sprint(i)
		c.set(start)
		decide(t, s, stint.StoreAsk{Limit: l, Key: key, N: tt.held, Verb: stint.StoreHold, Hold: holdID(t, key), TTL: time.Hour})
		c.set(start + tt.seconds*1e6)
		take(t, s, key, l, tt.taken)
		if err := s.Settle(ctx, holdID(t, key), tt.actual); err != nil {
			t.Fatal(err)
		}
		if used, err := s.Return(ctx, l, key, math.MaxInt64, 0); used != tt.used || err != nil {
			t.Errorf("%+v: got %d used, %v", tt, used, err)
		}
	}
}

// A timer that outlived its hold would cost memory for 20 minutes after each login.
func TestSettledPrivateHoldLeavesNothingInMemory(t *testing.T) {
	s := open(t, redistest.Start(t), nil)
	private := storeapi.With(ctx, storeapi.Request{PrivateHold: true})
	id := holdID(t, "1")
	ask := stint.StoreAsk{Limit: stint.PerDay(10), Key: "ann", N: 1, Verb: stint.StoreHold, Hold: id, TTL: time.Hour}
	if err := s.Decide(private, []stint.StoreAsk{ask}, make([]stint.StoreAnswer, 1)); err != nil {
		t.Fatal(err)
	}
	entry, found := s.privateHolds.Load(id)
	if !found {
		t.Fatal("the hold has no index entry in memory")
	}
	if err := s.Settle(ctx, id, 1); err != nil {
		t.Fatal(err)
	}
	if _, found := s.privateHolds.Load(id); found {
		t.Error("the index entry remains")
	}
	if entry.(privateEntry).expiry.Stop() {
		t.Error("the entry's timer was still running")
	}
}

func TestResetThatFindsAnExpiredHold(t *testing.T) {
	s, c := underClock(t, redistest.Start(t), nil)
	l := stint.PerDay(10)
	take(t, s, "ann", l, 4)
	decide(t, s, stint.StoreAsk{Limit: l, Key: "ann", N: 1, Verb: stint.StoreHold, Hold: holdID(t, "1"), TTL: time.Second})
	c.set(1_700_000_002_000_000)
	if n, err := s.Return(ctx, l, "ann", math.MaxInt64, 0); n != 4 || err != nil {
		t.Errorf("got %d, %v, want 4 refunded", n, err)
	}
}
