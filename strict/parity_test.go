package strict_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

func (r planRig) hold(n int64, ttl time.Duration) *stint.Hold {
	h, err := r.l.Hold(bg, key, n, ttl)
	noError(r.T, err)
	return h
}

func (r planRig) whilePaused(f func()) {
	l := r.l.Limit()
	noError(r.T, r.node.SetLimit(stint.Unlimited().WithName("api")))
	f()
	noError(r.T, r.node.SetLimit(l))
}

func TestRedisAnswersLikeMemory(t *testing.T) {
	server := redistest.Start(t)
	daily, slots := stint.PerDay(100).WithAlgorithm(stint.FixedWindow), stint.Concurrent(5)
	for name, c := range map[string]struct {
		limit stint.Limit
		left  int64
		steps func(planRig)
	}{
		"paused/settle": {daily, 95, func(r planRig) {
			h := r.hold(20, time.Hour)
			r.whilePaused(func() { noError(r.T, h.Settle(bg, 5)) })
		}},
		"paused/release slots": {slots, 5, func(r planRig) {
			h := r.hold(2, time.Hour)
			r.whilePaused(func() { noError(r.T, h.Release(bg)) })
		}},
		"paused/reset": {daily, 100, func(r planRig) {
			r.charge(20)
			r.whilePaused(func() {
				_, err := r.l.Reset(bg, key)
				noError(r.T, err)
			})
		}},
		"paused/override": {daily, 70, func(r planRig) {
			r.charge(10)
			r.whilePaused(func() {
				r.charge(1)
				r.override(daily)
				r.l.AllowN(key, 15)
				r.override(stint.Blocked())
				r.charge(5)
				noError(r.T, r.l.RemoveOverride(bg, key))
			})
		}},
		"cancel under another algorithm": {stint.PerDay(100), 100, func(r planRig) {
			reservation, err := r.l.Reserve(bg, key, 20)
			noError(r.T, err)
			time.Sleep(time.Second)
			r.redefine(daily)
			reservation.Cancel()
		}},
		"hold expires on an idle key": {daily, 100, func(r planRig) {
			r.hold(20, time.Second)
			time.Sleep(25 * time.Minute)
		}},
		"late settlement": {daily, 95, func(r planRig) {
			h := r.hold(20, time.Second)
			time.Sleep(11 * time.Minute)
			noError(r.T, h.Settle(bg, 5))
		}},
		"hold expires before a change": {stint.PerMinute(100).WithAlgorithm(stint.SlidingWindow), 100, func(r planRig) {
			r.hold(20, time.Second)
			time.Sleep(70 * time.Second)
			r.redefine(daily)
		}},
		"override outlives the algorithm": {daily, 80, func(r planRig) {
			r.override(daily)
			r.charge(20)
			r.redefine(stint.PerDay(100))
			r.override(stint.Blocked())
			noError(r.T, r.l.Unban(bg, key))
			noError(r.T, r.l.RemoveOverride(bg, key))
		}},
		"slots of an unlimited key": {slots, 3, func(r planRig) {
			r.override(stint.Unlimited())
			r.hold(2, time.Hour)
			noError(r.T, r.l.RemoveOverride(bg, key))
		}},
		"paused/unban slots": {slots, 5, func(r planRig) {
			r.override(slots)
			noError(r.T, r.l.Ban(bg, key, time.Hour))
			r.whilePaused(func() { noError(r.T, r.l.Unban(bg, key)) })
		}},
		"excess outlives its record": {stint.PerMinute(100).WithAlgorithm(stint.FixedWindow), 20, func(r planRig) {
			r.charge(180)
			r.redefine(daily)
			time.Sleep(2 * time.Minute)
			_, err := r.l.Return(bg, key, 100)
			noError(r.T, err)
		}},
		"hold of an earlier algorithm expires": {daily.WithAlgorithm(stint.SlidingLog), 100, func(r planRig) {
			r.hold(20, 2*time.Second)
			r.redefine(daily)
			time.Sleep(time.Second)
			noError(r.T, r.l.SetOverride(bg, key, stint.PerDay(200), time.Now().Add(2*time.Second)))
			time.Sleep(4 * time.Second)
		}},
		"paused/no loans": {stint.PerDay(100), 40, func(r planRig) {
			r.override(stint.PerDay(50))
			r.charge(10)
			r.whilePaused(func() {
				_, err := r.l.Reserve(bg, key, 50)
				noError(r.T, err)
			})
		}},
		"banned slots": {slots, 0, func(r planRig) {
			noError(r.T, r.l.Ban(bg, key, time.Hour))
			if d := r.l.Peek(key); d.ResetAfter != 0 {
				r.Errorf("got %+v, want no ResetAfter", d)
			}
		}},
		"override stops queueing": {stint.PerDay(100).WithAlgorithm(stint.LeakyBucket), 30, func(r planRig) {
			r.override(stint.PerDay(50))
			r.charge(20)
			r.redefine(stint.PerDay(100))
			if d := r.l.Peek(key); d.Delay != 0 {
				r.Errorf("got %+v, want no Delay", d)
			}
		}},
		"reservation in debt": {stint.PerDay(100), 0, func(r planRig) {
			r.charge(500)
			_, err := r.l.Reserve(bg, key, 50)
			noError(r.T, err)
			want := r.l.Peek(key).RetryAfter
			noError(r.T, r.node.SetLimit(r.l.Limit().WithMode(stint.Shared)))
			r.wantWait(want)
		}},
	} {
		onPlan(t, server, name, func(r planRig) {
			r.redefine(c.limit)
			time.Sleep(time.Second)
			c.steps(r)
			if d := r.l.Peek(key); d.Remaining != c.left {
				r.Errorf("got %+v, want %d remaining", d, c.left)
			}
		})
	}
}

// A node that has missed a refund must not take the emptied record for an expired one.
func TestRefundIsNotRestored(t *testing.T) {
	c := virtualClient{redistest.Start(t).Addr(), true}
	testkit.Bubble(t, func(t *testing.T) {
		var rigs [2]planRig
		for i := range rigs {
			node := c.node(t, "")
			rigs[i] = planRig{t, node, node.Limiter(stint.PerDay(50).WithName("api").WithMode(stint.Strict))}
			rigs[i].redefine(stint.PerDay(100))
		}
		rigs[0].charge(20)
		_, err := rigs[1].l.Reset(bg, key)
		noError(t, err)
		time.Sleep(5 * time.Second)
		rigs[0].wantRemaining(100)
	})
}
