package owner_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

func setOverride(r *nodetest.Rig, l *stint.Limiter, key string, rate stint.Limit) {
	r.Helper()
	if err := l.SetOverride(r.Context(), key, rate, time.Time{}); err != nil {
		r.Fatal(err)
	}
}

func TestOverrideAppliesAtOnce(t *testing.T) {
	nodetest.EachAlgorithm(t, func(r *nodetest.Rig, limit stint.Limit) {
		nodes := r.Cluster(3)
		limit = limit.WithMode(stint.Owner)
		key, l := ownedKeys(r, nodes[1], 1)[0], nodes[0].Limiter(limit)
		take := func(want int64) {
			r.Helper()
			if d := l.Allow(key); !d.OK || d.Remaining != want || d.Source != stint.SourceOwner {
				r.Fatalf("got %+v, want %d remaining at the owner", d, want)
			}
		}
		for used := int64(0); used < 20; used += 2 {
			setOverride(r, l, key, stint.PerDay(1000))
			take(999 - used)
			if err := l.RemoveOverride(r.Context(), key); err != nil {
				r.Fatal(err)
			}
			take(98 - used)
		}
		setOverride(r, l, key, stint.PerDay(1000))
		h, err := l.Hold(r.Context(), key, 500, time.Hour)
		if err != nil || h.Settle(r.Context(), 180) != nil {
			r.Fatalf("got %+v, %v, or could not settle it", h, err)
		}
		take(799)
		r.Sync()
		r.CheckRemaining(799, key, limit, nodes...)
	})
}

func TestFailurePoliciesFollowOverrides(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes := r.Cluster(3)
		key := ownedKeys(r, nodes[2], 1)[0]
		want := map[stint.Failure]int64{stint.FailPeers: 2, stint.FailLocal: 2, stint.FailOpen: 3, stint.FailClosed: 0}
		limit := func(f stint.Failure) stint.Limit {
			return stint.PerDay(10).WithName(f.String()).WithMode(stint.Owner).WithOnFailure(f)
		}
		for f := range want {
			nodes[0].AllowN(key, limit(f), 7)
			setOverride(r, nodes[1].Limiter(limit(f)), key, stint.PerDay(100))
		}
		r.Sync()
		r.Net.Split(nodetest.IP(2))
		for f, allowed := range want {
			for i := range int64(3) {
				if d := nodes[0].AllowN(key, limit(f), 33); d.OK != (i < allowed) || d.RetryAfter == stint.Never {
					r.Errorf("%s, take %d: got %+v, want %d allowed", f, i, d, allowed)
				}
			}
		}
	})
}
