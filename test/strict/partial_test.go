package strict_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
)

// flakyStore fails every second ping and, while down is set, every call for the key "lost".
type flakyStore struct {
	stint.Store
	down            atomic.Bool
	pings, rejected atomic.Int64
}

var errShard = &stint.StoreError{Cause: stint.CauseRefused, Partial: true, Err: errors.New("shard is down")}

func (s *flakyStore) Ping(context.Context) error {
	if s.pings.Add(1)%2 == 0 {
		return errors.New("ping lost")
	}
	return nil
}

func (s *flakyStore) Decide(ctx context.Context, asks []stint.StoreAsk, into []stint.StoreAnswer) error {
	if s.down.Load() && asks[0].Key == "lost" {
		s.rejected.Add(1)
		return errShard
	}
	return s.Store.Decide(ctx, asks, into)
}

func (s *flakyStore) Settle(ctx context.Context, id stint.HoldID, actual int64) error {
	if s.down.Load() {
		s.rejected.Add(1)
		return errShard
	}
	return s.Store.Settle(ctx, id, actual)
}

func withFlakyStore(t *testing.T, f func(r *strictRig, n *stint.Node, s *flakyStore)) {
	withStore(t, 1, func(r *strictRig) {
		s := &flakyStore{Store: r.conns[0]}
		n, err := stint.Open(stint.Config{Strict: s, MaxKeys: 10_000})
		if err != nil {
			r.Fatal(err)
		}
		defer n.Close(context.Background())
		f(r, n, s)
	})
}

func TestOccasionalPingFailures(t *testing.T) {
	withFlakyStore(t, func(r *strictRig, n *stint.Node, _ *flakyStore) {
		for range 100 {
			if time.Sleep(100 * time.Millisecond); n.Stats().Strict.Away {
				r.Fatal("failures that were not consecutive opened the circuit breaker")
			}
		}
	})
}

// Writes to a failed shard are retried slowly, block no others and are not lost.
func TestPartialFailure(t *testing.T) {
	withFlakyStore(t, func(r *strictRig, n *stint.Node, s *flakyStore) {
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
