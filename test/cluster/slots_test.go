package cluster_test

import (
	"errors"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// eachSlotMode runs f with a limit of two slots. In local mode, a and b are the same node.
func eachSlotMode(t *testing.T, f func(r *nodetest.Rig, l stint.Limit, a, b *stint.Node)) {
	for _, mode := range []stint.Mode{stint.Local, stint.Shared, stint.Owner} {
		t.Run(mode.String(), func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				nodes := r.Cluster(2)
				if mode == stint.Local {
					nodes[1] = nodes[0]
				}
				r.Sync()
				f(r, stint.Concurrent(2).WithName("jobs").WithMode(mode), nodes[0], nodes[1])
			})
		})
	}
}

func wantFree(r *nodetest.Rig, want int64, l stint.Limit, nodes ...*stint.Node) {
	r.Helper()
	r.Sync()
	r.CheckRemaining(want, "k", l, nodes...)
}

func TestSlotsReturn(t *testing.T) {
	eachSlotMode(t, func(r *nodetest.Rig, l stint.Limit, a, b *stint.Node) {
		ctx := r.Context()
		first, second := mustHold(r, a, "k", l, 1, time.Hour), mustHold(r, b, "k", l, 1, 2*time.Second)
		wantFree(r, 0, l, a, b)
		for n, want := range map[int64]time.Duration{1: time.Second, 3: stint.Never} {
			if h, err := a.Hold(ctx, "k", l, n, time.Hour); err != nil || h.OK || h.RetryAfter != want {
				r.Fatalf("Hold(%d) = %+v, %v; want a RetryAfter of %v", n, h, err, want)
			}
		}
		wantSettle(r, b, first, 50, nil)
		wantFree(r, 1, l, a, b)
		wantSettle(r, a, first, 0, stint.ErrNoHold)
		for range 4 {
			if err := a.Renew(ctx, second, 2*time.Second); err != nil {
				r.Fatal(err)
			}
			time.Sleep(time.Second)
			wantFree(r, 1, l, a, b)
		}
		time.Sleep(time.Second)
		wantFree(r, 2, l, a, b)
		if err := b.Renew(ctx, second, time.Hour); !errors.Is(err, stint.ErrNoHold) {
			r.Fatalf("Renew after the TTL = %v", err)
		}
		mustHold(r, a, "k", l, 2, time.Hour)
		wantSettle(r, b, second, 0, nil) // must not free the new hold's slots
		wantFree(r, 0, l, a, b)
		if n, err := b.Reset(ctx, "k", l); n != 2 || err != nil {
			r.Fatalf("Reset = %d, %v", n, err)
		}
		wantFree(r, 2, l, a, b)
		if err := a.Ban(ctx, "k", l, time.Minute); err != nil {
			r.Fatal(err)
		}
		time.Sleep(20 * time.Second)
		if h, err := b.Hold(ctx, "k", l, 1, time.Hour); err != nil || h.OK || !h.Banned {
			r.Fatalf("Hold of a banned key = %+v, %v", h, err)
		}
	})
}

func TestSlotsFollowOverrides(t *testing.T) {
	eachSlotMode(t, func(r *nodetest.Rig, l stint.Limit, a, b *stint.Node) {
		override := func(to stint.Limit) {
			if err := a.SetOverride(r.Context(), "k", l, to, time.Time{}); err != nil {
				r.Fatal(err)
			}
			r.Sync()
		}
		mustHold(r, b, "k", l, 2, time.Hour)
		override(stint.Concurrent(5))
		wantFree(r, 3, l, a, b)
		override(stint.Unlimited())
		id := mustHold(r, b, "k", l, 100, time.Hour)
		override(stint.Blocked())
		if d := b.Peek("k", l); d.OK || d.RetryAfter != stint.Never {
			r.Errorf("blocked: %+v", d)
		}
		override(stint.Concurrent(3))
		wantFree(r, 0, l, a, b)
		wantSettle(r, a, id, 0, nil)
		wantFree(r, 1, l, a, b)
	})
}

func TestSlotsNeedHolds(t *testing.T) {
	eachSlotMode(t, func(r *nodetest.Rig, l stint.Limit, a, _ *stint.Node) {
		ctx, errs := r.Context(), make(map[string]error)
		_, errs["Take"] = a.Take(ctx, "k", l, 1)
		_, errs["TakeAll"] = a.TakeAll(ctx, []stint.Take{{Limit: l, Key: "k"}}, make([]stint.Decision, 1))
		_, errs["Reserve"] = a.Reserve(ctx, "k", l, 1)
		_, errs["Return"] = a.Return(ctx, "k", l, 1)
		_, errs["Charge"] = a.Charge(ctx, "k", l, 1)
		errs["Wait"] = a.Wait(ctx, "k", l, 1)
		for op, err := range errs {
			if !errors.Is(err, stint.ErrHoldRequired) {
				r.Errorf("%s = %v", op, err)
			}
		}
		if d := a.Allow("k", l); d.OK || d.RetryAfter != stint.Never {
			r.Errorf("Allow = %+v", d)
		}
		if err := a.Renew(ctx, mustHold(r, a, "k", stint.PerDay(5), 1, time.Hour), time.Hour); !errors.Is(err, stint.ErrNotRenewable) {
			r.Errorf("Renew under a rate limit = %v", err)
		}
	})
}

func TestSlotsSurviveJoinsAndCrashes(t *testing.T) {
	eachSlotMode(t, func(r *nodetest.Rig, l stint.Limit, a, b *stint.Node) {
		if l.Mode == stint.Local {
			return
		}
		mustHold(r, b, "k", l, 2, time.Minute)
		c := r.Open(r.Config(2))
		r.AwaitCluster(a, b, c)
		wantFree(r, 0, l, c)
		r.Kill(1, b)
		wantFree(r, 0, l, a, c)
		time.Sleep(time.Minute)
		wantFree(r, 2, l, a, c)
	})
}

// The hold is renewed for longer than its first version would be retained.
func TestRenewedSlotsSurviveRestarts(t *testing.T) {
	for _, mode := range []stint.Mode{stint.Local, stint.Shared, stint.Owner} {
		nodetest.Run(t, func(r *nodetest.Rig) {
			cfg := stint.Config{StateFile: filepath.Join(t.TempDir(), "state"), PartitionMemory: 5 * time.Second}
			n, l := r.Open(cfg), stint.Concurrent(3).WithMode(mode)
			id := mustHold(r, n, "k", l, 2, time.Second)
			for range 6 {
				if err := n.Renew(r.Context(), id, 10*time.Second); err != nil {
					r.Fatal(err)
				}
				time.Sleep(5 * time.Second)
			}
			if err := n.Close(r.Context()); err != nil {
				r.Fatal(err)
			}
			n = r.Open(cfg)
			wantFree(r, 1, l, n)
			wantSettle(r, n, id, 0, nil)
			wantFree(r, 3, l, n)
		})
	}
}

func TestOwnerSlotsAreExact(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes, l := r.Cluster(3), stint.Concurrent(2).WithMode(stint.Owner)
		r.Sync()
		var running, peak atomic.Int64
		var wg sync.WaitGroup
		for i := range 9 {
			wg.Go(func() {
				for range 100 {
					time.Sleep(20 * time.Millisecond)
					h, err := nodes[i%3].Hold(r.Context(), "k", l, 1, time.Hour)
					if err == nil && h.OK {
						peak.Or(1 << running.Add(1))
						time.Sleep(30 * time.Millisecond)
						running.Add(-1)
						err = h.Release(r.Context())
					}
					if err != nil {
						r.Error(err)
					}
				}
			})
		}
		for i := 3; i < 6; i++ {
			time.Sleep(200 * time.Millisecond)
			r.Open(r.Config(i))
		}
		if wg.Wait(); peak.Load() != 1<<1|1<<2 {
			r.Errorf("numbers of concurrent holds, as bits: %b, want 110", peak.Load())
		}
		wantFree(r, 2, l, nodes...)
	})
}

func TestSlotSyntax(t *testing.T) {
	const text = "2 algorithm=concurrency mode=owner"
	if l, err := stint.ParseLimit(text); l != stint.Concurrent(2).WithMode(stint.Owner) || l.String() != text {
		t.Errorf("ParseLimit = %v, %v", l, err)
	}
	for text, want := range map[string]string{
		"2/s": "no period", "2.5": "whole number", "-1": "negative", "2 burst=3": "Burst", "2 calendar=day": "Calendar",
		"2 mode=strict near=0.5": "Near", "9000000000000000000": "at most",
	} {
		if _, err := stint.ParseLimit(text + " algorithm=concurrency"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", text, err, want)
		}
	}
}
