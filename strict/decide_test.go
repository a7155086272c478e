package strict

import (
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// all is asks for one key or several.
func all(t *testing.T, s *Store, asks ...stint.StoreAsk) ([]stint.StoreAnswer, bool) {
	t.Helper()
	into := make([]stint.StoreAnswer, len(asks))
	if err := s.Decide(ctx, asks, into); err != nil {
		t.Fatal(err)
	}
	ok := true
	for _, a := range into {
		ok = ok && a.OK
	}
	return into, ok
}

// TestAllOrNone: when the last of several limits and keys denies, nothing is consumed.
func TestAllOrNone(t *testing.T) {
	r := redistest.Start(t)
	s, _ := underClock(t, r, nil)
	var asks []stint.StoreAsk
	for _, a := range algorithms {
		asks = append(asks, stint.StoreAsk{Limit: stint.PerDay(10).WithAlgorithm(a), Key: "ann", N: 3})
	}
	few := stint.PerDay(10).WithName("few")
	for _, key := range []string{"bob", "ann"} { // another step, and the same one
		take(t, s, key, few, 9)
		into, ok := all(t, s, append(asks, stint.StoreAsk{Limit: few, Key: key, N: 2})...)
		if last := into[len(asks)]; ok || last.OK || last.Remaining != 1 || last.RetryAfter != 2*time.Hour+24*time.Minute {
			t.Errorf("%s: got %+v", key, into)
		}
		for i, a := range into[:len(asks)] {
			if !a.OK || a.Remaining != 10 || a.RetryAfter != 0 {
				t.Errorf("%s: got %+v of the one that would have passed", key, a)
			}
			remaining(t, s, asks[i].Limit, "ann", 10)
		}
	}
	if into, ok := all(t, s, append(asks, stint.StoreAsk{Limit: few, Key: "cy", N: 2})...); !ok || into[5].Remaining != 8 || into[0].Remaining != 7 {
		t.Errorf("got %+v", into)
	}
	for i := range asks {
		remaining(t, s, asks[i].Limit, "ann", 7)
	}
	into, ok := all(t, s, append(asks, stint.StoreAsk{Limit: stint.Blocked(), Key: "ann", N: 1})...)
	if ok || into[0].Remaining != 7 || !into[0].OK || into[5].OK {
		t.Errorf("got %+v beside a blocked one", into)
	}
}

// TestDuplicatesAddUp: takes of one limit and key in one call are as one.
func TestDuplicatesAddUp(t *testing.T) {
	r := redistest.Start(t)
	s, _ := underClock(t, r, nil)
	for _, a := range algorithms {
		ask := func(n int64) stint.StoreAsk {
			return stint.StoreAsk{Limit: stint.PerHour(10).WithAlgorithm(a), Key: "ann", N: n}
		}
		into, ok := all(t, s, ask(4), ask(5), ask(2))
		if ok || !into[0].OK || !into[1].OK || into[2].OK || into[0].Remaining != 10 {
			t.Errorf("%v: got %+v of 4+5+2 from 10", a, into)
		}
		into, ok = all(t, s, ask(4), ask(5), ask(1))
		if !ok || into[0].Remaining != 6 || into[1].Remaining != 1 || into[2].Remaining != 0 {
			t.Errorf("%v: got %+v of 4+5+1 from 10", a, into)
		}
	}
	for _, a := range algorithms { // a peek asks for itself
		l := stint.PerHour(10).WithAlgorithm(a)
		take, peek := stint.StoreAsk{Limit: l, Key: "bob", N: 2}, stint.StoreAsk{Limit: l, Key: "bob", N: 9, Verb: stint.StorePeek}
		into, _ := all(t, s, peek, take)
		if !into[0].OK || !into[1].OK || into[1].Remaining != 8 {
			t.Errorf("%v: got %+v of a peek and a take", a, into)
		}
		into, _ = all(t, s, take, peek)
		if !into[0].OK || into[1].OK || into[1].RetryAfter == 0 {
			t.Errorf("%v: got %+v of a take and a peek at more than there is", a, into)
		}
		remaining(t, s, l, "bob", 6)
	}
	l := stint.PerHour(10)
	s.planned.Store(maxPlans) // also of limits that are no longer remembered
	more := stint.StoreAsk{Limit: stint.PerHour(10).WithName("more"), Key: "ann", N: 4}
	if into, ok := all(t, s, more, more); !ok || into[1].Remaining != 2 {
		t.Errorf("got %+v of 4+4 from 10 under a limit past the bound", into)
	}
	hold := stint.StoreAsk{Limit: l, Key: "ann", N: 1, Verb: stint.StoreHold, TTL: time.Second}
	if err := s.Decide(ctx, []stint.StoreAsk{hold, hold}, make([]stint.StoreAnswer, 2)); err == nil {
		t.Error("two holds of one key in one call")
	}
}

// TestOwed: a pending write is applied once, even over the limit. It causes at most one burst of
// debt in a bucket, and counts only in its own window.
func TestOwed(t *testing.T) {
	r := redistest.Start(t)
	s, c := underClock(t, r, nil)
	push := func(l stint.Limit, n int64, age time.Duration, incarnation, sequence uint64) {
		t.Helper()
		decide(t, s, stint.StoreAsk{Limit: l, Key: "ann", Verb: stint.StorePeek, Owed: n, OwedAge: age, Incarnation: incarnation, Sequence: sequence})
	}
	hour := stint.PerHour(10)
	push(hour, 7, 0, 1, 5)
	push(hour, 7, 0, 1, 5) // again, since the answer was lost
	push(hour, 7, 0, 1, 4) // and one that it includes
	remaining(t, s, hour, "ann", 3)
	push(hour, 2, 0, 2, 1)
	remaining(t, s, hour, "ann", 1)
	push(hour, 1000, 0, 2, 2)
	if got, want := take(t, s, "ann", hour, 1), 11*6*time.Minute; got.RetryAfter != want {
		t.Errorf("got %+v, want a wait of %v", got, want)
	}

	c.set(1_700_000_100_000_000) // a minute begins
	fixed := stint.PerMinute(10).WithAlgorithm(stint.FixedWindow)
	push(fixed, 4, time.Millisecond, 1, 1)
	remaining(t, s, fixed, "ann", 10)
	push(fixed, 40, 0, 1, 2)
	remaining(t, s, fixed, "ann", 0)
	sliding := stint.PerMinute(10).WithAlgorithm(stint.SlidingWindow)
	push(sliding, 4, time.Millisecond, 1, 1)
	remaining(t, s, sliding, "ann", 6)
	log := stint.PerMinute(10).WithAlgorithm(stint.SlidingLog)
	push(log, 4, 59*time.Second, 1, 1)
	remaining(t, s, log, "ann", 6)
	c.set(1_700_000_101_000_000)
	remaining(t, s, log, "ann", 10)

	// A denied take still applies its pending write.
	took := decide(t, s, stint.StoreAsk{Limit: log, Key: "ann", N: 5, Owed: 6, Incarnation: 1, Sequence: 2})
	if took.OK || took.Remaining != 4 {
		t.Errorf("got %+v", took)
	}
	noneWithoutTTL(t, r)
}

// TestSeen: a store that lacks the key starts from the node's count, which includes the pending
// write.
func TestSeen(t *testing.T) {
	r := redistest.Start(t)
	s, _ := underClock(t, r, nil)
	for _, a := range algorithms {
		l := stint.PerHour(10).WithAlgorithm(a)
		ask := stint.StoreAsk{Limit: l, Key: "ann", N: 1, Seen: 6, Owed: 2, Incarnation: 1, Sequence: 1}
		if got := decide(t, s, ask); !got.OK || got.Remaining != 3 {
			t.Errorf("%v: got %+v", a, got)
		}
		if got := decide(t, s, ask); !got.OK || got.Remaining != 2 { // known now, and pushed
			t.Errorf("%v: got %+v the second time", a, got)
		}
		ask.Sequence = 2
		if got := decide(t, s, ask); got.OK || got.Remaining != 0 {
			t.Errorf("%v: got %+v with what is owed since", a, got)
		}
	}
}
