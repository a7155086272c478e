package authlimit_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/authlimit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

func TestDebtOfWrongKeysFollowsOverride(t *testing.T) {
	for _, algorithm := range []stint.Algorithm{stint.TokenBucket, stint.LeakyBucket} {
		for base, own := range map[stint.Limit]stint.Limit{stint.PerMinute(20): stint.PerHour(5), stint.PerHour(20): stint.PerMinute(20)} {
			nodetest.Run(t, func(r *nodetest.Rig) {
				const address = "192.0.2.1"
				node, l := r.Standalone(), base.WithAlgorithm(algorithm).WithName("keys")
				guard, err := authlimit.NewKeys(node, authlimit.Options{Limit: l})
				if err != nil {
					r.Fatal(err)
				}
				if err := node.Limiter(l).SetOverride(r.Context(), address, own.WithAlgorithm(algorithm), time.Time{}); err != nil {
					r.Fatal(err)
				}
				for i := range 100 {
					go guard.Check(r.Context(), authlimit.Attempt{Address: address, Secret: fmt.Sprint(i)}, func(context.Context) (bool, error) {
						time.Sleep(time.Millisecond)
						return false, nil
					})
				}
				r.Sync()
				if wait := node.PeekN(address, l, 1).RetryAfter; wait < own.Per/2 || wait > own.Per {
					r.Errorf("%v with an override of %v: locked out for %v", l, own, wait)
				}
			})
		}
	}
}
