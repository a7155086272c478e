package owner_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// A wait that fails at once posts no claim and never returns, so nobody may keep events for it.
func TestFailedWaitHoldsUpNoOtherReplica(t *testing.T) {
	// A replica can need a peek and a take at the owner, and a round trip takes 2 ms.
	const prompt = 10 * time.Millisecond

	for _, algorithm := range []stint.Algorithm{stint.TokenBucket, stint.FixedWindow, stint.SlidingWindow, stint.SlidingLog} {
		t.Run(algorithm.String(), func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				l := stint.PerHour(100).WithName("vendor").WithMode(stint.Owner).WithAlgorithm(algorithm)
				nodes := r.Cluster(3)
				define(r, nodes, l)
				wait := func(node *stint.Node, key string, n int64) error {
					ctx, cancel := context.WithTimeout(r.Context(), 500*time.Millisecond)
					defer cancel()
					return node.Limiter(l).Wait(ctx, key, n)
				}

				// The owner is the node of the large wait, that of the small one, and then neither.
				large, small := nodes[0], nodes[1]
				for _, owner := range nodes {
					key := ownedKeys(r, owner, 1)[0]
					if d, err := owner.Take(r.Context(), key, l, 80); err != nil || !d.OK {
						r.Fatalf("using 80 events: got %+v and %v", d, err)
					}
					r.Sync()

					err := wait(large, key, 50)
					if _, tooLong := errors.AsType[*stint.WaitError](err); !tooLong {
						r.Fatalf("owner %s: waiting for 50 of 20 events: got %v, want a WaitError", owner.Name(), err)
					}
					start := time.Now()
					err = wait(small, key, 10)
					if took := time.Since(start); err != nil || took > prompt {
						r.Errorf("owner %s: waiting for 10 of 20 events: got %v after %v, want them within %v", owner.Name(), err, took, prompt)
					}
					r.Sync()
					r.CheckRemaining(10, key, l, nodes...)
				}
			})
		})
	}
}
