package waitq_test

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/callopt"
	"github.com/stint-go/stint/internal/engine/waitq"
	"github.com/stint-go/stint/internal/testkit"
)

var key, otherKey = waitq.Key{Limit: 1, Hash: 7}, waitq.Key{Limit: 2, Hash: 7}

// latest is later than every other arrival.
const latest = waitq.Arrival(math.MaxUint64)

func check[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s = %+v, want %+v", what, got, want)
	}
}

func join(t *testing.T, q *waitq.Queues, n int64, a waitq.Arrival) *waitq.Waiter {
	t.Helper()
	w, ok := q.Join(t.Context(), key, n, a)
	check(t, "Join's ok", ok, true)
	return w
}

func TestOrderByArrival(t *testing.T) {
	type arrivals = []waitq.Arrival
	for name, tc := range map[string]struct{ joined, want arrivals }{
		"in order":                  {arrivals{1, 2, 3}, arrivals{1, 2, 3}},
		"an early caller passes":    {arrivals{1, 4, 5, 2, 3}, arrivals{1, 2, 3, 4, 5}},
		"the first is never passed": {arrivals{4, 3, 2, 1}, arrivals{4, 1, 2, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			var q waitq.Queues
			waiters := map[waitq.Arrival]*waitq.Waiter{}
			for _, a := range tc.joined {
				waiters[a] = join(t, &q, 1, a)
			}
			for _, first := range tc.want {
				for a, w := range waiters {
					check(t, fmt.Sprint("AtFront of arrival ", a), w.AtFront(), a == first)
				}
				q.Leave(waiters[first], true)
				check(t, "Last", waiters[first].Last(), len(waiters) == 1)
				delete(waiters, first)
			}
		})
	}
}

func TestCapacity(t *testing.T) {
	for capacity, want := range map[int]int{0: 1000, 1: 1, 3: 3, 1200: 1200} {
		t.Run(fmt.Sprint(capacity), func(t *testing.T) {
			var q waitq.Queues
			ctx := callopt.WithQueueCapacity(t.Context(), capacity)
			joins := func(ctx context.Context, k waitq.Key) bool {
				_, ok := q.Join(ctx, k, 1, q.Arrive())
				return ok
			}
			first := join(t, &q, 1, q.Arrive())
			for range want - 1 {
				check(t, "joins below capacity", joins(ctx, key), true)
			}
			check(t, "joins a full queue", joins(ctx, key), false)
			check(t, "Ahead", q.Ahead(key, q.Arrive()), int64(want))
			check(t, "joins another key", joins(ctx, otherKey), true)
			q.Leave(first, true)
			check(t, "joins after a waiter has left", joins(ctx, key), true)
			check(t, "joins without a bound", joins(callopt.UnboundedQueue(ctx), key), true)
		})
	}
}

func TestAhead(t *testing.T) {
	var q waitq.Queues
	first := join(t, &q, 1, 10)
	join(t, &q, 2, 20)
	join(t, &q, 4, 30)
	for _, tc := range []struct {
		arrival      waitq.Arrival
		want, booked int64
	}{{5, 0, 0}, {10, 0, 0}, {11, 1, 0}, {20, 1, 0}, {30, 3, 2}, {31, 7, 6}} {
		q.Book(first, &waitq.Booking{})
		check(t, fmt.Sprint("with a booking, Ahead of ", tc.arrival), q.Ahead(key, tc.arrival), tc.booked)
		q.Book(first, nil)
		check(t, fmt.Sprint("Ahead of ", tc.arrival), q.Ahead(key, tc.arrival), tc.want)
	}
	check(t, "Ahead at another key", q.Ahead(otherKey, latest), 0)
}

func TestBookingInheritance(t *testing.T) {
	booking := &waitq.Booking{ActAt: 1}
	for name, tc := range map[string]struct {
		behind              []int64 // the first waiter has booked 2
		used                bool
		returned, inherited *waitq.Booking
		ahead               int64
	}{
		"alone":               {returned: booking},
		"alone, used":         {used: true},
		"same size":           {behind: []int64{2, 2}, inherited: booking, ahead: 2},
		"same size, used":     {behind: []int64{2}, used: true, ahead: 2},
		"larger":              {behind: []int64{3}, returned: booking, ahead: 3},
		"smaller, then equal": {behind: []int64{1, 2}, returned: booking, ahead: 3},
	} {
		t.Run(name, func(t *testing.T) {
			var q waitq.Queues
			first := join(t, &q, 2, q.Arrive())
			var behind []*waitq.Waiter
			for _, n := range tc.behind {
				behind = append(behind, join(t, &q, n, q.Arrive()))
			}
			q.Book(first, booking)
			check(t, "HasHeir", q.HasHeir(first), len(behind) > 0 && tc.behind[0] == 2)
			check(t, "Leave", q.Leave(first, tc.used), tc.returned)
			check(t, "Ahead", q.Ahead(key, latest), tc.ahead)
			if len(behind) > 0 {
				check(t, "the next waiter's booking", q.Booking(behind[0]), tc.inherited)
			}
		})
	}
}

func TestSaturation(t *testing.T) {
	var q waitq.Queues
	first, second := join(t, &q, math.MaxInt64, 1), join(t, &q, math.MaxInt64, 2)
	join(t, &q, 3, 3)
	check(t, "Ahead of a new caller", q.Ahead(key, latest), math.MaxInt64)
	q.Leave(second, false)
	check(t, "Ahead with one huge waiter", q.Ahead(key, latest), math.MaxInt64)
	check(t, "Ahead of the first", q.Ahead(key, 1), 0)
	q.Book(first, &waitq.Booking{})
	check(t, "Ahead once it has booked", q.Ahead(key, latest), 3)
	q.Book(first, nil)
	check(t, "Ahead after its refund", q.Ahead(key, latest), math.MaxInt64)
	q.Leave(first, false)
	check(t, "Ahead once it has left", q.Ahead(key, latest), 3)
}

func TestPause(t *testing.T) {
	const pause, soon = time.Second, time.Millisecond
	for name, tc := range map[string]struct {
		start func(q *waitq.Queues, cancel func())
		want  [2]time.Duration // of two pauses in a row
	}{
		"undisturbed":       {func(*waitq.Queues, func()) {}, [...]time.Duration{pause, pause}},
		"woken":             {func(q *waitq.Queues, _ func()) { time.AfterFunc(soon, func() { q.Wake(key) }) }, [...]time.Duration{soon, pause}},
		"woken twice early": {func(q *waitq.Queues, _ func()) { q.Wake(key); q.Wake(key) }, [...]time.Duration{0, pause}},
		"another key":       {func(q *waitq.Queues, _ func()) { q.Wake(otherKey) }, [...]time.Duration{pause, pause}},
		"canceled":          {func(_ *waitq.Queues, cancel func()) { time.AfterFunc(soon, cancel) }, [...]time.Duration{soon, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				var q waitq.Queues
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				q.Wake(key) // there is no queue to remember it
				w := join(t, &q, 1, 1)
				tc.start(&q, cancel)
				for _, want := range tc.want {
					start := time.Now()
					w.Pause(ctx, pause)
					check(t, "pause", time.Since(start), want)
				}
			})
		})
	}
}

func TestLineLastsAsLongAsItsQueue(t *testing.T) {
	var q waitq.Queues
	first, second := join(t, &q, 1, 1), join(t, &q, 1, 2)
	line := first.Line()
	q.Leave(first, true)
	check(t, "the next waiter has the same line", second.Line() == line, true)
	q.Leave(second, true)
	check(t, "a new queue has the same line", join(t, &q, 1, 3).Line() == line, false)
}

// A modelQueue is a naive queue for one key.
type modelQueue []*modelWaiter

type modelWaiter struct {
	real    *waitq.Waiter
	n       int64
	arrival waitq.Arrival
	booking *waitq.Booking
}

func (m *modelQueue) join(w *modelWaiter) {
	*m = append(*m, w)
	slices.SortStableFunc((*m)[1:], func(a, b *modelWaiter) int { return int(a.arrival) - int(b.arrival) })
}

func (m modelQueue) hasHeir() bool { return len(m) > 1 && m[1].n == m[0].n }

func (m *modelQueue) leave(i int, used bool) (unused *waitq.Booking) {
	if !used {
		unused = (*m)[i].booking
	}
	if i == 0 && m.hasHeir() {
		(*m)[1].booking, unused = unused, nil
	}
	*m = slices.Delete(*m, i, i+1)
	return unused
}

// ahead counts up to the last waiter from before a. That can include a first waiter that arrived later.
func (m modelQueue) ahead(a waitq.Arrival) (events int64) {
	var sum int64
	for _, w := range m {
		if w.booking == nil {
			sum += w.n
		}
		if w.arrival < a {
			events = sum
		}
	}
	return events
}

func TestQueuesMatchModel(t *testing.T) {
	const capacity, arrivals = 6, 12
	keys := []waitq.Key{key, otherKey, {Limit: 1, Hash: 8}}
	for seed := range uint64(10) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			ctx := callopt.WithQueueCapacity(t.Context(), capacity)
			var q waitq.Queues
			models := make([]modelQueue, len(keys))
			for step := range 500 {
				k := rng.IntN(len(keys))
				m := &models[k]
				switch action := rng.IntN(10); {
				case action < 4 || len(*m) == 0:
					w := &modelWaiter{n: rng.Int64N(3), arrival: waitq.Arrival(rng.IntN(arrivals))}
					var ok bool
					w.real, ok = q.Join(ctx, keys[k], w.n, w.arrival)
					check(t, "Join's ok", ok, len(*m) < capacity)
					if ok {
						m.join(w)
					}
				case action < 6:
					first := (*m)[0]
					first.booking = nil
					if rng.IntN(4) > 0 {
						first.booking = &waitq.Booking{ActAt: int64(step)}
					}
					q.Book(first.real, first.booking)
				default:
					i := rng.IntN(len(*m)) * rng.IntN(2) // mostly the first
					w, used := (*m)[i].real, rng.IntN(3) == 0
					check(t, "Leave", q.Leave(w, used), m.leave(i, used))
					check(t, "Last", w.Last(), len(*m) == 0)
				}

				for i, w := range *m {
					check(t, "AtFront", w.real.AtFront(), i == 0)
					check(t, "Booking", q.Booking(w.real), w.booking)
				}
				if len(*m) > 0 {
					check(t, "HasHeir", q.HasHeir((*m)[0].real), m.hasHeir())
				}
				for i, m := range models {
					a := waitq.Arrival(rng.IntN(arrivals + 1))
					check(t, "Ahead", q.Ahead(keys[i], a), m.ahead(a))
				}
			}
		})
	}
}

func TestAheadLeavesOutATakeInProgress(t *testing.T) {
	var q waitq.Queues
	first := join(t, &q, 3, 1)
	join(t, &q, 5, 2)
	first.SetTaking(true)
	check(t, "ahead of the first", q.Ahead(key, 1), 0)
	check(t, "during the take", q.Ahead(key, latest), 5)
	q.Book(first, &waitq.Booking{})
	check(t, "once it is booked", q.Ahead(key, latest), 5)
	q.Book(first, nil)
	first.SetTaking(false)
	check(t, "after a denial", q.Ahead(key, latest), 8)
}
