package strict_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// planRig is one key under 100/day, in memory or in Redis.
type planRig struct {
	*testing.T
	node *stint.Node
	l    *stint.Limiter
}

func onPlan(t *testing.T, server *redistest.Server, name string, f func(planRig)) {
	for _, mode := range []stint.Mode{stint.Shared, stint.Strict} {
		server.Ask("FLUSHALL")
		t.Run(name+"/"+mode.String(), func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				store := virtualClient{server.Addr(), true}.store(t, "")
				// Ticks at the default interval are most of the cost of an idle hour.
				node := openNode(t, stint.Config{Strict: store, SyncInterval: testkit.Size(time.Second, 0, 0)})
				f(planRig{t, node, node.Limiter(stint.PerDay(100).WithName("api").WithMode(mode))})
			})
		})
	}
}

func (r planRig) override(rate stint.Limit) {
	noError(r.T, r.l.SetOverride(bg, key, rate, time.Time{}))
}

func (r planRig) redefine(rate stint.Limit) {
	noError(r.T, r.node.SetLimit(rate.WithName("api").WithMode(r.l.Limit().Mode)))
}

func (r planRig) charge(n int64) {
	_, err := r.l.Charge(bg, key, n)
	noError(r.T, err)
}

func (r planRig) wantWait(want time.Duration) {
	r.Helper()
	if d, err := r.l.Take(bg, key, 1); err != nil || (d.RetryAfter-want).Abs() > time.Millisecond {
		r.Errorf("got %+v, %v, want to wait for %v", d, err, want)
	}
}

func (r planRig) wantRemaining(want int64) {
	r.Helper()
	if d, err := r.l.Take(bg, key, 0); err != nil || d.Remaining != want {
		r.Errorf("got %+v, %v, want %d remaining", d, err, want)
	}
}

func TestDowngradeAddsNoDebt(t *testing.T) {
	const interval = 24 * time.Hour / 100
	server := redistest.Start(t)
	trial, base := stint.PerDay(100_000), stint.PerDay(100)
	for name, c := range map[string]struct {
		rate stint.Limit
		used int64
		wait time.Duration
	}{
		"rate":  {trial, 80_000, interval},
		"burst": {base.WithBurst(100_000), 80_000, interval},
		"debt":  {trial, 150_000, 12*time.Hour + interval},
	} {
		for way, steps := range map[string]struct{ begin, end func(planRig) }{
			"expiry": {
				func(r planRig) { noError(r.T, r.l.SetOverride(bg, key, c.rate, time.Now().Add(time.Second))) },
				func(planRig) {},
			},
			"removal":     {func(r planRig) { r.override(c.rate) }, func(r planRig) { noError(r.T, r.l.RemoveOverride(bg, key)) }},
			"replacement": {func(r planRig) { r.override(c.rate) }, func(r planRig) { r.override(base.WithBurst(50)) }},
			"limit":       {func(r planRig) { r.redefine(c.rate) }, func(r planRig) { r.redefine(base) }},
		} {
			onPlan(t, server, name+"/"+way, func(r planRig) {
				steps.begin(r)
				r.charge(c.used)
				time.Sleep(time.Second)
				steps.end(r)
				time.Sleep(time.Second)
				want := c.wait
				if way == "limit" { // keeps one burst of debt
					want = 24*time.Hour + interval
				}
				r.wantWait(want - time.Second)
			})
		}
	}
	onPlan(t, server, "window", func(r planRig) {
		r.redefine(trial.WithAlgorithm(stint.FixedWindow))
		r.charge(80_000)
		time.Sleep(time.Second)
		r.redefine(base)
		r.wantWait(24*time.Hour + interval)
	})
	onPlan(t, server, "blocking is no downgrade", func(r planRig) {
		r.override(trial)
		r.charge(80_000)
		r.override(stint.Blocked())
		noError(r.T, r.l.Unban(bg, key))
		r.override(trial)
		r.wantRemaining(20_000)
	})
}

// While clients disagree, denials under the lower limit must not refill the higher one.
func TestDowngradeRollout(t *testing.T) {
	c := virtualClient{redistest.Start(t).Addr(), true}
	testkit.Bubble(t, func(t *testing.T) {
		s := c.store(t, "")
		take := func(perDay, n int64, ok bool) {
			t.Helper()
			if d, err := s.Take(bg, key, stint.PerDay(perDay).WithName("api"), n); err != nil || d.OK != ok {
				t.Fatalf("%d of %d/day: got %+v, %v, want OK = %v", n, perDay, d, err, ok)
			}
		}
		take(1000, 1000, true)
		take(24, 1, false)
		take(1000, 1, false)
		time.Sleep(25 * time.Hour)
		take(24, 1, true)
	})
}

func TestUnlimitedKeyKeepsUsage(t *testing.T) {
	server := redistest.Start(t)
	for name, c := range map[string]struct{ cost, want int64 }{"above": {50, 70}, "below": {5, 85}} {
		onPlan(t, server, name, func(r planRig) {
			h, err := r.l.Hold(bg, key, 20, time.Hour)
			noError(r.T, err)
			reservation, err := r.l.Reserve(bg, key, 10)
			noError(r.T, err)
			r.override(stint.Unlimited())
			reservation.Cancel()
			noError(r.T, h.Settle(bg, c.cost))
			_, err = r.l.Return(bg, key, 5)
			noError(r.T, err)
			noError(r.T, r.l.RemoveOverride(bg, key))
			r.wantRemaining(c.want)
		})
	}
}
