package fallback

import (
	"errors"
	"testing"

	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/replica"
	"github.com/stint-go/stint/internal/engine/table"
)

func TestNoPolicyChangesAnUnlimitedOrBlockedKey(t *testing.T) {
	for policy := range Policy(NumPolicies) {
		for _, kind := range []table.Kind{table.Unlimited, table.Blocked} {
			for n := range int64(2) {
				f := newFixture(t)
				l := f.limit("api", policy)
				f.override(l.cluster, table.Def{Kind: kind})
				if res := f.decide(l, request(l, op.Take, n)); res.OK != (kind == table.Unlimited) {
					t.Errorf("policy %d, kind %d, %d events: got %+v", policy, kind, n, res.Result)
				}
			}
		}
	}
}

func TestOpenReportsWhatIsLeft(t *testing.T) {
	for _, noReceipt := range []bool{false, true} {
		for n := range int64(3) {
			f := newFixture(t)
			l := f.limit("api", Open)
			req := request(l, op.Take, n)
			req.NoReceipt = noReceipt
			if res := f.decide(l, req); !res.OK || res.Remaining != 10-n {
				t.Errorf("%d events, NoReceipt %t: got %+v, want %d remaining", n, noReceipt, res.Result, 10-n)
			}
		}
	}
}

func TestClosedNamesAResetOnlyForARate(t *testing.T) {
	f := newFixture(t)
	l := f.limit("api", Closed)
	if got, want := f.decide(l, request(l, op.Hold, 1)).Result, (table.Result{RetryAfter: retryAfter, ResetAfter: retryAfter}); got != want {
		t.Errorf("a rate: got %+v, want %+v", got, want)
	}
	f.define("api", tenSlots)
	if got, want := f.decide(l, request(l, op.Hold, 1)).Result, (table.Result{RetryAfter: retryAfter}); got != want {
		t.Errorf("slots: got %+v, want %+v", got, want)
	}
}

// A limit can become a concurrency limit while a take waits for the store. A take does not lock the engine.
func TestTakeOfSlotsLeavesTheEngineAlone(t *testing.T) {
	f := newFixture(t)
	l := f.limit("api", Local)
	f.define("api", tenSlots)
	f.exec.Engine = nil // any use panics
	if res := f.decide(l, request(l, op.Take, 1)); !res.OK {
		t.Errorf("got %+v, want the take allowed", res.Result)
	}
}

func TestReservationBorrowsOnlyIfItAsksTo(t *testing.T) {
	for _, policy := range []Policy{Peers, Local} {
		for _, borrows := range []bool{false, true} {
			f := newFixture(t)
			l := f.limit("api", policy)
			f.decide(l, request(l, op.Take, 10))
			req := request(l, op.Reserve, 1)
			req.Borrows = borrows
			if res := f.decide(l, req); res.OK != borrows || (res.Delay > 0) != borrows {
				t.Errorf("policy %d, Borrows %t: got %+v with a delay of %d", policy, borrows, res.Result, res.Delay)
			}
		}
	}
}

// A loan counts in full, however deep the debt. Open lends nothing, so the debt that it leaves has a take's cap.
func TestOpenCountsAReservationAsATake(t *testing.T) {
	f := newFixture(t)
	usedAfter := func(name string, kind op.Kind) int64 {
		l := f.limit(name, Open)
		req := request(l, kind, 10)
		req.Borrows = kind == op.Reserve
		for range 20 {
			f.decide(l, req)
		}
		return f.used(l.cluster)
	}
	if got, want := usedAfter("reservations", op.Reserve), usedAfter("takes", op.Take); got != want {
		t.Errorf("reservations have used %d events, and as many takes %d", got, want)
	}
}

func TestFailedHoldLeavesTheOwnCountAsItWas(t *testing.T) {
	f := newFixture(t)
	other := f.limit("other", Peers)
	f.override(other.cluster, table.Def{Kind: table.Unlimited})
	for f.exec.Do(request(other, op.Hold, 1), new(op.Result)) == nil { // until the engine is full
	}
	for name, policy := range map[string]Policy{"local": Local, "open": Open} {
		l := f.limit(name, policy)
		f.observe(l, request(l, op.Take, 5), true)
		err := l.Decide(retryAfter, request(l, op.Hold, 2), new(op.Result))
		if used := f.used(l.own.Load()); !errors.Is(err, replica.ErrTooManyHolds) || used != 5 {
			t.Errorf("%s: got %v with %d events used, want ErrTooManyHolds with 5", name, err, used)
		}
	}
}

// takeAll takes one event of each limit during a failure.
func (f *fixture) takeAll(limits ...*Limit) (items []op.Item, ok bool) {
	for _, l := range limits {
		items = append(items, op.Item{Req: *request(l, op.Take, 1), Route: op.Store, Total: 1})
	}
	return items, TakeAll(f.exec, retryAfter, items, func(i int) *Limit { return limits[i] })
}

func TestDeniedTakeAllConsumesNothingAndReportsEveryKey(t *testing.T) {
	for _, policy := range []Policy{Peers, Local, Open} {
		for _, used := range []int64{4, 10} {
			f := newFixture(t)
			l := f.limit("api", policy)
			f.decide(l, request(l, op.Take, used))

			items, ok := f.takeAll(l, f.limit("closed", Closed))
			if got := f.used(l.cluster); ok || items[0].Taken || got != used {
				t.Errorf("policy %d: ok is %t and Taken %t with %d events used, want a denial with %d", policy, ok, items[0].Taken, got, used)
			}
			fits := used < 10 || policy == Open
			if res := items[0].Res; res.OK != fits || res.Remaining != 10-used || res.ResetAfter != used*hour/10 {
				t.Errorf("policy %d, %d events used: got %+v", policy, used, res.Result)
			}
		}
	}
}

func TestAllowedTakeAllCountsOnce(t *testing.T) {
	f := newFixture(t)
	limits := []*Limit{f.limit("peers", Peers), f.limit("local", Local), f.limit("open", Open)}
	items, ok := f.takeAll(limits...)
	for i, l := range limits {
		if used := f.used(l.cluster); !ok || !items[i].Taken || used != 1 {
			t.Errorf("policy %d: ok is %t and Taken %t with %d events used, want 1 taken", l.Policy(), ok, items[i].Taken, used)
		}
	}
}
