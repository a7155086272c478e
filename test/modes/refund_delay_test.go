package modes_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// A refundPath consumes n events of a key, and returns the function that refunds them.
type refundPath func(r *nodetest.Rig, l *stint.Limiter, key string, n int64) (refund func() error)

var refundPaths = map[string]refundPath{
	"Return": func(r *nodetest.Rig, l *stint.Limiter, key string, n int64) func() error {
		takeForRefund(r, l, key, n)
		return func() error {
			_, err := l.Return(r.Context(), key, n)
			return err
		}
	},
	// Only the first few of these refunds are large relative to what the key has left.
	"Return one by one": func(r *nodetest.Rig, l *stint.Limiter, key string, n int64) func() error {
		takeForRefund(r, l, key, n)
		return func() error {
			for i := range n {
				if i == n/2 {
					time.Sleep(refundDelay) // the first half is sent
				}
				if _, err := l.Return(r.Context(), key, 1); err != nil {
					return err
				}
			}
			return nil
		}
	},
	"Reset": func(r *nodetest.Rig, l *stint.Limiter, key string, n int64) func() error {
		takeForRefund(r, l, key, n)
		return func() error {
			_, err := l.Reset(r.Context(), key)
			return err
		}
	},
	"Cancel": func(r *nodetest.Rig, l *stint.Limiter, key string, n int64) func() error {
		reservation, err := l.Reserve(r.Context(), key, n)
		if err != nil || !reservation.OK {
			r.Fatalf("Reserve: %+v, %v", reservation, err)
		}
		return func() error {
			reservation.Cancel()
			return nil
		}
	},
	"Settle": func(r *nodetest.Rig, l *stint.Limiter, key string, n int64) func() error {
		hold, err := l.Hold(r.Context(), key, n, time.Hour)
		if err != nil || !hold.OK {
			r.Fatalf("Hold: %+v, %v", hold, err)
		}
		return func() error { return hold.Settle(r.Context(), 1) }
	},
}

func takeForRefund(r *nodetest.Rig, l *stint.Limiter, key string, n int64) {
	if d, err := l.Take(r.Context(), key, n); err != nil || !d.OK {
		r.Fatalf("Take: %+v, %v", d, err)
	}
}

// refundDelay is a few round trips, and a tenth of the sync interval.
const refundDelay = 10 * time.Millisecond

// After a refund to an exhausted key, a retry on another node is allowed without waiting for the next sync.
func TestRefundReachesPeersBeforeTheNextSync(t *testing.T) {
	const (
		budget = 40
		retry  = budget * 3 / 4 // the last few refunded events are not urgent
	)
	for _, mode := range []stint.Mode{stint.Shared, stint.Owner} {
		for _, algorithm := range []stint.Algorithm{stint.TokenBucket, stint.FixedWindow, stint.SlidingLog} {
			for name, consume := range refundPaths {
				t.Run(fmt.Sprintf("%v/%v/%s", mode, algorithm, name), func(t *testing.T) {
					nodetest.Run(t, func(r *nodetest.Rig) {
						limit := stint.PerDay(budget).WithAlgorithm(algorithm).WithMode(mode).WithName("api")
						nodes := r.Cluster(3)
						for _, node := range nodes {
							node.Limiter(limit)
						}
						r.Sync()

						// The rounds differ in the nodes, the key's owner and the time until the next sync.
						for round := range 6 {
							key := fmt.Sprint("key", round)
							refund := consume(r, nodes[round%3].Limiter(limit), key, budget)
							r.Sync()
							r.CheckRemaining(0, key, limit, nodes...)

							if err := refund(); err != nil {
								r.Fatal(err)
							}
							time.Sleep(refundDelay)
							peer := nodes[(round+1)%3]
							if d, err := peer.Limiter(limit).Take(r.Context(), key, retry); err != nil || !d.OK {
								r.Errorf("round %d: %s denies %d events after the refund: %+v, %v", round, peer.Name(), retry, d, err)
							}
						}
					})
				})
			}
		}
	}
}
