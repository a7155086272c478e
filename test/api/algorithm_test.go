package api_test

import (
	"context"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// 300 takes spread over three nodes at 200 a second.
func TestEveryAlgorithmHoldsOneLimit(t *testing.T) {
	nodetest.EachAlgorithm(t, func(r *nodetest.Rig, l stint.Limit) {
		nodes := r.Cluster(3)
		var allowed int64
		for i := range 300 {
			allowed += nodetest.CountAllowed(nodes[i%3], "ann", l, 1)
			time.Sleep(5 * time.Millisecond)
		}
		if allowed < 100 || allowed > 103 {
			r.Errorf("%d allowed, want 100 to 103", allowed)
		}
		time.Sleep(time.Second)
		r.CheckRemaining(0, "ann", l, nodes...)
	})
}

// A take above the limit's capacity is never allowed, and consumes nothing.
func TestMoreThanTheLimitEver(t *testing.T) {
	nodetest.EachAlgorithm(t, func(r *nodetest.Rig, l stint.Limit) {
		nodes := r.Cluster(2)
		if d := nodes[0].AllowN("ann", l, 101); d.OK || d.RetryAfter != stint.Never {
			r.Errorf("got %+v, want a permanent denial", d)
		}
		r.Sync()
		r.CheckRemaining(100, "ann", l, nodes...)
		if d := nodes[1].Allow("ann", l); !d.OK {
			r.Errorf("got %+v, want it allowed", d)
		}
	})
}

// Waiting exactly RetryAfter is enough, and a nanosecond less is not. Retrying early does not
// extend the wait.
func TestRetryAfterIsTrue(t *testing.T) {
	nodetest.EachAlgorithm(t, func(r *nodetest.Rig, l stint.Limit) {
		n := r.Standalone()
		l.Per = time.Minute
		for _, events := range []int64{1, 7, 60} {
			n.AllowN("ann", l, 33)
			for n.AllowN("ann", l, events).OK {
			}
			d := n.AllowN("ann", l, events)
			if d.RetryAfter <= 0 || d.RetryAfter == stint.Never {
				r.Fatalf("%d events: got %+v", events, d)
			}
			time.Sleep(d.RetryAfter - 1)
			if n.AllowN("ann", l, events).OK {
				r.Errorf("%d events: allowed before RetryAfter was over", events)
			}
			time.Sleep(time.Nanosecond)
			if d := n.AllowN("ann", l, events); !d.OK {
				r.Errorf("%d events: got %+v after RetryAfter", events, d)
			}
		}
	})
}

// While the narrow limit denies, the broad limit counts only the allowed takes, on
// every node.
func TestTakeAllOfEveryAlgorithm(t *testing.T) {
	nodetest.EachAlgorithm(t, func(r *nodetest.Rig, narrow stint.Limit) {
		nodes := r.Cluster(3)
		narrow = narrow.WithName("narrow")
		broad := stint.PerDay(1000).WithAlgorithm(stint.FixedWindow).WithName("broad")
		into := make([]stint.Decision, 2)
		var allowed int64
		for i := range 300 {
			ok, err := nodes[i%3].TakeAll(context.Background(), []stint.Take{{Limit: broad, Key: "ann"}, {Limit: narrow, Key: "ann"}}, into)
			if err != nil {
				r.Fatal(err)
			}
			if ok {
				allowed++
			} else if !into[0].OK || into[1].OK || into[1].Limit != "narrow" || into[1].RetryAfter <= 0 {
				r.Fatalf("denied with %+v", into)
			}
			time.Sleep(5 * time.Millisecond)
		}
		r.Sync()
		r.CheckRemaining(1000-allowed, "ann", broad, nodes...)
	})
}

// With 70 used, the limit changes from 100 to 50 and 200, on some nodes or all.
func TestSetLimitWhileInUse(t *testing.T) {
	nodetest.EachAlgorithm(t, func(r *nodetest.Rig, l stint.Limit) {
		nodes := r.Cluster(3)
		nodes[2].Limiter(l)
		nodes[0].AllowN("ann", l, 40)
		nodes[1].AllowN("ann", l, 30)
		r.Sync()
		less, more := stint.PerHour(50).WithAlgorithm(l.Algorithm).WithName("api"), stint.PerHour(200).WithAlgorithm(l.Algorithm).WithName("api")
		set := func(l stint.Limit, nodes ...*stint.Node) {
			for _, n := range nodes {
				if err := n.SetLimit(l); err != nil {
					r.Fatal(err)
				}
			}
		}
		left := func(n *stint.Node) int64 { return n.Limiter(mustLimit(r, n)).Peek("ann").Remaining }
		set(less, nodes[0])
		for i, want := range []int64{0, 30, 30} {
			if got := left(nodes[i]); got != want {
				r.Errorf("%d of three on 50/h: node %d has %d left, want %d", 1, i, got, want)
			}
		}
		nodes[2].Limiter(l).AllowN("ann", 5)
		r.Sync()
		for i, want := range []int64{0, 25, 25} {
			if got := left(nodes[i]); got != want {
				r.Errorf("after 5 more: node %d has %d left, want %d", i, got, want)
			}
		}
		set(more, nodes...)
		r.Eventually(15*time.Second, "repair restores what a smaller bucket forgot", func() bool { return left(nodes[0]) == 125 })
		for i, n := range nodes {
			if got := left(n); got != 125 {
				r.Errorf("on 200/h node %d has %d left, want 125", i, got)
			}
		}
		set(less, nodes...)
		for i, n := range nodes {
			d := n.Limiter(less).Allow("ann")
			if d.OK || d.Remaining != 0 {
				r.Errorf("on 50/h node %d answers %+v", i, d)
			}
		}
	})
}

func mustLimit(r *nodetest.Rig, n *stint.Node) stint.Limit {
	r.Helper()
	l, ok := n.Limit("api")
	if !ok {
		r.Fatal("limit api is not defined")
	}
	return l
}

// Changing the algorithm preserves usage.
func TestSetAlgorithmWhileInUse(t *testing.T) {
	nodetest.EachAlgorithm(t, func(r *nodetest.Rig, l stint.Limit) {
		for _, to := range nodetest.Algorithms {
			nodes := r.Cluster(2)
			nodes[0].AllowN("ann", l, 70)
			r.Sync()
			next := stint.PerHour(100).WithAlgorithm(to).WithName("api")
			for _, n := range nodes {
				if err := n.SetLimit(next); err != nil {
					r.Fatal(err)
				}
			}
			nodes[1].Limiter(next).AllowN("ann", 10)
			r.Sync()
			for i, n := range nodes {
				if got := n.Limiter(next).Peek("ann").Remaining; got != 20 {
					r.Errorf("to %s: node %d has %d left, want 20", to, i, got)
				}
			}
			for i, n := range nodes {
				n.Close(context.Background())
				r.Net.Host(nodetest.IP(i)).Crash()
			}
		}
	})
}

// A leaky bucket reports how long the caller must delay each request.
func TestLeakyBucketDelays(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		n := r.Standalone()
		l := stint.PerSecond(10).WithAlgorithm(stint.LeakyBucket).WithBurst(5).WithName("calls")
		for i := range 5 {
			if d := n.Allow("ann", l); !d.OK || d.Delay != time.Duration(i)*100*time.Millisecond {
				r.Errorf("take %d: got %+v, want a delay of %d ms", i, d, 100*i)
			}
		}
		if d := n.Allow("ann", l); d.OK || d.Delay != 0 || d.RetryAfter != 100*time.Millisecond {
			r.Errorf("full queue: got %+v, want a denial for 100ms", d)
		}
	})
}

// A calendar day resets once, at local midnight, even when it has 23 or 25 hours.
func TestCalendarDay(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		l := stint.PerDay(10).WithCalendar(stint.CalendarDay, "Europe/Paris").WithName("daily")
		paris, err := time.LoadLocation("Europe/Paris")
		if err != nil {
			r.Fatal(err)
		}
		for _, day := range []time.Time{
			time.Date(2000, 3, 26, 0, 0, 0, 0, paris), time.Date(2000, 6, 1, 0, 0, 0, 0, paris), time.Date(2000, 10, 29, 0, 0, 0, 0, paris),
		} {
			time.Sleep(time.Until(day))
			n := r.Open(stint.Config{MaxKeys: nodetest.MaxKeys, SyncInterval: 2 * time.Second})
			if got := nodetest.CountAllowed(n, "ann", l, 20); got != 10 {
				r.Errorf("%v: %d allowed at midnight, want 10", day, got)
			}
			next := day.AddDate(0, 0, 1)
			if d := n.Allow("ann", l); d.RetryAfter.Round(time.Millisecond) != next.Sub(day) {
				r.Errorf("%v: got %v to wait, want %v", day, d.RetryAfter, next.Sub(day))
			}
			time.Sleep(time.Until(next) - time.Second)
			if n.Allow("ann", l).OK {
				r.Errorf("%v: allowed before the day was over", day)
			}
			time.Sleep(time.Second)
			if got := nodetest.CountAllowed(n, "ann", l, 20); got != 10 {
				r.Errorf("%v: %d allowed a day later, want 10", day, got)
			}
			n.Close(bg)
		}
	})
}
