package owner

import (
	"slices"
	"testing"
	"time"

	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/table"
	"github.com/stint-go/stint/internal/engine/turns"
	"github.com/stint-go/stint/window"
)

const milli = int64(time.Millisecond)

func TestDecideTurn(t *testing.T) {
	perMilli := new(bucket.New(1000, int64(time.Second), 1000))
	for name, tc := range map[string]struct {
		facts turnFacts
		serve bool
		wait  int64
	}{
		"enough for both":            {turnFacts{coversBoth: true, reserved: 3}, true, 0},
		"a window does not lend":     {turnFacts{retryAfter: milli}, false, milli},
		"loan at the lead":           {turnFacts{bucket: perMilli, retryAfter: 20 * milli}, true, 0},
		"beyond the lead":            {turnFacts{bucket: perMilli, retryAfter: 20*milli + 1}, false, 1},
		"loan covers the reserved":   {turnFacts{bucket: perMilli, retryAfter: 5 * milli, reserved: 15}, true, 0},
		"loan is one short":          {turnFacts{bucket: perMilli, retryAfter: 5 * milli, reserved: 16}, false, 2 * milli},
		"after the other node":       {turnFacts{reserved: 1, othersDue: 7 * milli}, false, 9 * milli},
		"the other node is late":     {turnFacts{reserved: 1, othersDue: -7 * milli}, false, 2 * milli},
		"own events come even later": {turnFacts{retryAfter: 30 * milli, reserved: 1, othersDue: 7 * milli}, false, 30 * milli},
	} {
		if serve, wait := decideTurn(tc.facts); serve != tc.serve || wait != tc.wait {
			t.Errorf("%s: got %t and %d, want %t and %d", name, serve, wait, tc.serve, tc.wait)
		}
	}
}

func TestReserved(t *testing.T) {
	const now = 100
	for name, tc := range map[string]struct {
		a, b      waiter // a is ahead
		claimants uint64 // the nodes up to this one post claims
		want      [2]int64
	}{
		"level":                  {a: waiter{served: 2}, b: waiter{served: 2}, want: [2]int64{0, 1}},
		"A has had more":         {a: waiter{served: 3}, b: waiter{served: 1}, want: [2]int64{2, 0}},
		"A has had one more":     {a: waiter{served: 2}, b: waiter{served: 1}, want: [2]int64{1, 0}},
		"B has had more":         {a: waiter{served: 1}, b: waiter{served: 3}, want: [2]int64{0, 3}},
		"A can still return":     {a: waiter{returnBy: now}, want: [2]int64{0, 1}},
		"A has not returned":     {a: waiter{returnBy: now - 1}},
		"A is late in its round": {a: waiter{returnBy: now - 1, served: 1}, b: waiter{served: 1}, want: [2]int64{0, 1}},
		"one posts claims":       {claimants: 1, want: [2]int64{0, 1}},
		"both post claims":       {claimants: 2},
	} {
		o := order{tc.a, tc.b}
		o[0].node, o[0].n, o[1].node, o[1].n = 1, 1, 2, 1
		for i, want := range tc.want {
			if got, _ := o.reserved(i, now, func(node uint64) bool { return node <= tc.claimants }); got != want {
				t.Errorf("%s: waiter %d leaves %d, want %d", name, i, got, want)
			}
		}
	}
	large := order{{n: 5, served: 2}, {n: 1, served: 1}}
	if events, _ := large.reserved(1, now, func(uint64) bool { return false }); events != 0 {
		t.Errorf("behind a node that has had more: got %d events, want none", events)
	}
	three := order{{n: 2, due: 9}, {n: 3, due: 5}, {n: 1}}
	if events, due := three.reserved(2, now, func(uint64) bool { return false }); events != 5 || due != 9 {
		t.Errorf("behind two nodes: got %d events due at %d, want 5 at 9", events, due)
	}
}

func TestAfterServing(t *testing.T) {
	const now = 1000
	other := waiter{node: 9}
	for name, tc := range map[string]struct {
		kind         table.Kind
		before, want order
	}{
		"bucket":        {table.Bucket, order{{n: 2}, other}, order{other}},
		"alone":         {table.Window, order{{n: 2}}, nil},
		"first request": {table.Window, order{{n: 2}, other}, order{{n: 2, served: 2, due: now, returnBy: now + 20*milli}, other}},
		"distant node": {
			table.Log, order{{n: 2, served: 1, due: 5, transit: 50 * milli}, other},
			order{{n: 2, served: 3, due: 5, transit: 50 * milli, returnBy: now + 50*milli}, other},
		},
	} {
		if got := tc.before.afterServing(0, tc.kind, now); !slices.Equal(got, tc.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, tc.want)
		}
	}
}

func TestDeniedWaiterKeepsItsPlaceUntilOverdue(t *testing.T) {
	c := standalone(nil)
	c.links.Store(&peerLinks{roundTrips: map[uint64]int64{2: 40 * milli}})
	handle, _ := c.exec.Table.Define("api", table.Def{Shared: true, Kind: table.Bucket, Bucket: bucket.New(1, int64(time.Hour), 2)})
	key := orderKey{handle.ID(), 3}
	c.exec.Table.Take(handle, key.hash, testNow, 2)
	c.orders.storeLocked(key, order{{node: 2, due: testNow, returnBy: testNow}}, testNow)

	var res op.Result
	c.takeInTurn(3, &op.Request{Kind: op.Wait, Limit: handle, Hash: key.hash, N: 3}, &res, testNow) // beyond the burst
	c.takeInTurn(2, &op.Request{Kind: op.Wait, Limit: handle, Hash: key.hash, N: 2}, &res, testNow)
	want := waiter{node: 2, n: 2, due: testNow + 1000*milli, transit: 100 * milli}
	if got := c.orders.byKey[key]; res.OK || res.RetryAfter != 1000*milli || !slices.Equal(got, order{want}) {
		t.Errorf("got %+v and the order %+v, want a wait of 1 s and %+v", res, got, want)
	}
	if last := want.due + 200*milli; want.overdue(last) || !want.overdue(last+1) {
		t.Error("the place must last for the transit time and the grace period")
	}

	later, otherKey := testNow+sweepInterval+1, orderKey{hash: 4}
	c.orders.storeLocked(otherKey, order{{due: later}}, later)
	if len(c.orders.byKey) != 1 || c.orders.byKey[otherKey] == nil {
		t.Errorf("after a sweep: got %+v, want only the key that has a waiter", c.orders.byKey)
	}
}

func TestEndRound(t *testing.T) {
	o := order{{node: 1, served: 3}, {node: 3, served: 2}, {node: 2, served: 2}}
	o.endRound()
	if want := (order{{node: 3}, {node: 2}, {node: 1}}); !slices.Equal(o, want) {
		t.Errorf("got %+v, want %+v", o, want)
	}
}

// waitKey is the hash of the key for which waitOnce waits.
const waitKey = 3

// waitOnce makes one request for one event on behalf of a node.
func waitOnce(c *Coordinator, from uint64, limit *table.Limit) op.Result {
	calls := []call{{code: opWait, req: op.Request{Kind: op.Wait, Limit: limit, Hash: waitKey, N: 1}}}
	c.execute(from, calls)
	return calls[0].res
}

func TestEmptyBucketLendsWithinTheLead(t *testing.T) {
	c := standalone(nil)
	limit, _ := c.exec.Table.Define("api", table.Def{Shared: true, Kind: table.Bucket, Bucket: bucket.New(1, 8*milli, 1)})
	for _, want := range []int64{0, 8 * milli, 16 * milli} {
		if res := waitOnce(c, 2, limit); !res.OK || res.Delay != want {
			t.Errorf("got %+v, want to be served with a delay of %d", res, want)
		}
	}
	if res := waitOnce(c, 2, limit); res.OK || res.RetryAfter != 4*milli || res.Source != op.SourceShared {
		t.Errorf("got %+v, want to ask again 20 ms before the event is due", res)
	}
	var res op.Result
	c.takeInTurn(2, &op.Request{Kind: op.Wait, Limit: limit, Hash: waitKey, N: 1}, &res, testNow+4*milli)
	if !res.OK || len(c.orders.byKey) != 0 {
		t.Errorf("got %+v and the orders %+v, want the last waiter served and its order forgotten", res, c.orders.byKey)
	}
}

func TestBannedWaiterGetsTheWholeWaitAndNoPlace(t *testing.T) {
	c := standalone(nil)
	limit, _ := c.exec.Table.Define("api", definitions["bucket"])
	if err := c.exec.Table.Ban(limit, waitKey, testNow, testNow+int64(time.Hour)); err != nil {
		t.Fatal(err)
	}
	res := waitOnce(c, 2, limit)
	if res.OK || !res.Banned || res.RetryAfter != int64(time.Hour) || len(c.orders.byKey) != 0 {
		t.Errorf("got %+v and the orders %+v", res, c.orders.byKey)
	}
}

// countingHost counts the uses of the engine's lock.
type countingHost struct {
	stoppedClock
	locks, unlocks int
}

func (h *countingHost) LockEngine() int64 { h.locks++; return testNow }
func (h *countingHost) UnlockEngine()     { h.unlocks++ }

// The owner's own waiter is ahead, and the key has one event.
func TestNodeThatPostsClaimsLeavesNothingForTheOwner(t *testing.T) {
	const self, peer, departed = 9, 1, 7
	c, host := standalone(nil), new(countingHost)
	c.exec.Self, c.exec.Host = self, host // the engine, which is node 1, posts the peer's claim
	limit, _ := c.exec.Table.Define("api", table.Def{Shared: true, Kind: table.Window, Window: window.NewFixed(1, waitPeriod)})
	c.orders.storeLocked(orderKey{limit.ID(), waitKey}, order{{node: self, n: 1, due: testNow}}, testNow)
	c.orders.claimants.Store(uint64(departed), nil)

	if res := waitOnce(c, peer, limit); res.OK || host.locks != 0 {
		t.Errorf("without a claim: got %+v after %d locks of the engine, want a denial and none", res, host.locks)
	}
	c.exec.Engine.PostClaim(testNow, limit, waitKey, turns.Claim{Ticket: 1, N: 1}, waitPeriod)
	if res := waitOnce(c, peer, limit); !res.OK || host.unlocks != host.locks {
		t.Errorf("with a claim: got %+v after %d locks and %d unlocks", res, host.locks, host.unlocks)
	}
	if c.postsClaims(departed) {
		t.Error("a node that has left the cluster is still remembered")
	}
}

func TestOrdersAreBounded(t *testing.T) {
	var orders waitOrders
	first, next := order{{node: 1}}, order{{node: 2}}
	for hash := range uint64(maxOrders + 1) {
		orders.storeLocked(orderKey{hash: hash}, first, 0)
	}
	orders.storeLocked(orderKey{}, next, 0)
	if got := orders.byKey[orderKey{}]; len(orders.byKey) != maxOrders || !slices.Equal(got, next) {
		t.Errorf("got %d orders, and %+v for a known key", len(orders.byKey), got)
	}
}

// A sweep visits every key, so most requests must not cause one.
func TestOverdueOrderStaysUntilTheNextSweep(t *testing.T) {
	var orders waitOrders
	const start = 2 * sweepInterval
	store := func(hash uint64, now int64) int {
		orders.storeLocked(orderKey{hash: hash}, order{{due: now}}, now)
		return len(orders.byKey)
	}
	store(1, start)
	if before, after := store(2, start+sweepInterval), store(2, start+sweepInterval+1); before != 2 || after != 1 {
		t.Errorf("got %d and then %d orders, want 2 and 1", before, after)
	}
}
