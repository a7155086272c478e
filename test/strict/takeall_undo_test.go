package strict_test

import (
	"context"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// An owner allows its take before the store denies the other one, so the first is undone.
func TestUndoneTakeReportsWhatRemains(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		node := r.Open(stint.Config{Strict: denyingStore{new(nodetest.Store)}})
		owned := stint.PerDay(10).WithName("owned").WithMode(stint.Owner)
		takes := []stint.Take{{Key: "ann", Limit: owned, N: 3}, {Key: "ann", Limit: stint.PerDay(10).WithMode(stint.Strict)}}
		into := make([]stint.Decision, len(takes))
		if ok, err := node.TakeAll(r.Context(), takes, into); ok || err != nil || into[0].Remaining != 10 {
			r.Errorf("got %v, %v and %+v, want a denial with 10 remaining", ok, err, into[0])
		}
		r.CheckRemaining(10, "ann", owned, node)
	})
}

type denyingStore struct{ stint.Store }

func (denyingStore) Decide(_ context.Context, _ []stint.StoreAsk, into []stint.StoreAnswer) error {
	for i := range into {
		into[i] = stint.StoreAnswer{RetryAfter: time.Hour}
	}
	return nil
}
