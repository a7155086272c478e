package strict_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// shardFaults fails settlements and decisions on the key "lost" while down is set.
type shardFaults struct {
	losesPings      bool // every second one
	down            atomic.Bool
	pings, rejected atomic.Int64
}

var errShard = &stint.StoreError{Cause: stint.CauseRefused, Partial: true, Err: errors.New("shard is down")}

func (s *shardFaults) wrap(store stint.Store) stint.Store {
	return &nodetest.Store{Next: store, Intercept: func(c nodetest.Call, next func() error) error {
		onShard := c.Method == "Settle" || c.Method == "Decide" && c.Asks[0].Key == "lost"
		switch {
		case c.Method == "Ping" && s.losesPings && s.pings.Add(1)%2 == 0:
			return errors.New("ping lost")
		case onShard && s.down.Load():
			s.rejected.Add(1)
			return errShard
		}
		return next()
	}}
}

func withFlakyStore(t *testing.T, f func(r *strictRig, n *stint.Node, s *shardFaults)) {
	withStore(t, 1, func(r *strictRig) {
		s := &shardFaults{losesPings: true}
		n, err := stint.Open(stint.Config{Strict: s.wrap(r.conns[0]), MaxKeys: 10_000})
		if err != nil {
			r.Fatal(err)
		}
		defer n.Close(context.Background())
		f(r, n, s)
	})
}

func TestOccasionalPingFailures(t *testing.T) {
	withFlakyStore(t, func(r *strictRig, n *stint.Node, _ *shardFaults) {
		for range 100 {
			if time.Sleep(100 * time.Millisecond); n.Stats().Strict.Away {
				r.Fatal("failures that were not consecutive opened the circuit breaker")
			}
		}
	})
}

// Writes to a failed shard are retried slowly, block no others and are not lost.
func TestPartialFailure(t *testing.T) {
	withFlakyStore(t, func(r *strictRig, n *stint.Node, s *shardFaults) {
		ctx := context.Background()
		limit := stint.PerDay(100).WithMode(stint.Strict)
		l := n.Limiter(limit)
		hold, err := l.Hold(ctx, "lost", 10, time.Hour)
		if err != nil {
			r.Fatal(err)
		}
		s.down.Store(true)
		if err := n.Settle(ctx, hold.ID(), 3); err != nil {
			r.Fatal(err)
		}
		l.Allow("lost")
		n.Allow("other", limit.WithNear(0.5).WithName("near"))
		time.Sleep(10 * time.Second)
		if stats := n.Stats().Strict; stats.Away || stats.Owed != 1 || s.rejected.Load() > 24 {
			r.Errorf("got %+v after %d failed calls, want one pending event and two calls a second", stats, s.rejected.Load())
		}
		s.down.Store(false)
		time.Sleep(3 * time.Second)
		if d := l.Allow("lost"); d.Source != stint.SourceStrict || d.Remaining != 95 {
			r.Errorf("got %+v, want 95 remaining in the store", d)
		}
	})
}
