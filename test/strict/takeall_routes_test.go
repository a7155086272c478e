package strict_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// Only a limit that the caller has put at an owner or in the store makes TakeAll depend on the context.
func TestTakeAllWithAnEndedContext(t *testing.T) {
	withMember(t, func(r *strictRig) {
		n, small := r.nodes[0], stint.PerHour(20)
		r.AwaitCluster(n)
		limits := map[string]*stint.Limiter{
			"shared": n.Limiter(small.WithName("shared").WithMode(stint.Shared)),
			"auto":   n.Limiter(small.WithName("auto")),
			"owner":  n.Limiter(small.WithName("owner").WithMode(stint.Owner)),
			"strict": n.Limiter(small.WithName("strict").WithMode(stint.Strict)),
			"near":   n.Limiter(small.WithName("near").WithMode(stint.Strict).WithNear(0.9)),
			"paused": n.Limiter(small.WithName("paused").WithMode(stint.Strict)),
		}
		// A pause that names no mode leaves a key with an override in the store.
		err := errors.Join(
			limits["paused"].SetOverride(bg, "ann", stint.PerHour(30), time.Time{}),
			n.SetLimit(stint.Unlimited().WithName("paused")),
		)
		if err != nil {
			r.Fatal(err)
		}

		for _, tc := range []struct {
			a, b string
			want error
		}{
			{"shared", "auto", nil},
			{"auto", "owner", context.Canceled},
			{"auto", "strict", context.Canceled},
			{"auto", "paused", context.Canceled},
			{"shared", "near", context.Canceled},
		} {
			for _, names := range [][2]string{{tc.a, tc.b}, {tc.b, tc.a}} {
				takes := []stint.Take{{Limiter: limits[names[0]], Key: "ann"}, {Limiter: limits[names[1]], Key: "ann"}}
				ok, err := n.TakeAll(nodetest.Canceled(), takes, make([]stint.Decision, 2))
				if ok != (tc.want == nil) || !errors.Is(err, tc.want) {
					r.Errorf("%v: TakeAll returned %t, %v, want the error %v", names, ok, err, tc.want)
				}
			}
		}
	})
}

// The count of FailLocal outlives a change of mode, but follows no operation in memory. If it counted a take there, it
// would miss the refund.
func TestTakeAllInMemoryLeavesFailLocalAlone(t *testing.T) {
	withMember(t, func(r *strictRig) {
		n := r.nodes[0]
		shared := stint.PerHour(10).WithName("api").WithMode(stint.Shared)
		strict := shared.WithMode(stint.Strict).WithOnFailure(stint.FailLocal)
		if err := errors.Join(n.SetLimit(strict), n.SetLimit(shared)); err != nil {
			r.Fatal(err)
		}
		if ok, err := n.TakeAll(bg, []stint.Take{{Limit: shared, Key: "ann", N: 4}}, make([]stint.Decision, 1)); !ok {
			r.Fatalf("TakeAll returned false, %v", err)
		}
		if _, err := n.Return(bg, "ann", shared, 4); err != nil {
			r.Fatal(err)
		}

		if err := n.SetLimit(strict); err != nil {
			r.Fatal(err)
		}
		r.failStore(stint.CauseRefused)
		if d := n.AllowN("ann", strict, 10); !d.OK || d.Source != stint.SourceFallback {
			r.Errorf("got %+v, want FailLocal to allow the whole limit", d)
		}
	})
}
