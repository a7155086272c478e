package cost

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/inside"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/streamtest"
)

var errInjected = errors.New("injected")

// A faultyBackend is a limiter whose settlements and charges can fail.
type faultyBackend struct {
	*stint.Limiter
	fault atomic.Int64
}

func (b *faultyBackend) call(f func() error) error {
	switch streamtest.Fault(b.fault.Load()) {
	case streamtest.NoFault:
		return f()
	case streamtest.LoseResponse:
		f()
	}
	return errInjected
}

func (b *faultyBackend) Hold(ctx context.Context, key string, n int64, ttl time.Duration) (*stint.Hold, error) {
	h, err := b.Limiter.Hold(ctx, key, n, ttl)
	return stint.NewHold(h.Decision, h.ID(), settler(func(ctx context.Context, cost int64) error {
		return b.call(func() error { return h.Settle(ctx, cost) })
	})), err
}

func (b *faultyBackend) Charge(ctx context.Context, key string, n int64) (d stint.Decision, err error) {
	err = b.call(func() error {
		d, err = b.Limiter.Charge(ctx, key, n)
		return err
	})
	return d, err
}

func TestRandomStreams(t *testing.T) {
	for _, kind := range []string{"overlap", "gap", "failures"} {
		t.Run(kind, func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				node := r.Standalone()
				var streams sync.WaitGroup
				for seed := range testkit.Seeds(r.T, testkit.Size(60, 1000, 10_000)) {
					for _, l := range streamtest.Limits() {
						streams.Go(func() { streamtest.Play(r.T, seed, meterTarget(r.T, node, l, fmt.Sprint(seed), kind)) })
					}
				}
				streams.Wait()
			})
		})
	}
}

func meterTarget(t *testing.T, node *stint.Node, l stint.Limit, key, kind string) streamtest.Target {
	check := func(err error) {
		if err != nil && !errors.Is(err, errInjected) {
			t.Error(err)
		}
	}
	backend := &faultyBackend{Limiter: node.Limiter(l)}
	account := Account{ID: ID{node, l.Name, key}, Rate: &l, Backend: backend, Node: inside.Of(node).Budgets, CanForce: kind == "overlap"}
	target := streamtest.Target{Limiter: backend.Limiter, Key: key, SeesResets: true}
	target.Serve = func(estimate int64, handler func(report func(int64))) {
		var total atomic.Int64
		m := NewMeter(account, estimate)
		_, err := m.Hold(t.Context())
		check(err)
		m.Follow(t.Context(), total.Load, check)
		handler(total.Store)
		check(m.Finish(t.Context(), total.Load()))
	}
	if kind == "failures" {
		target.SetFault = func(f streamtest.Fault) { backend.fault.Store(int64(f)) }
	}
	return target
}

// What a renewal has settled is spent, so a denial must not wait for it to come back.
func TestOthersHoldOnlyTheUnspentRest(t *testing.T) {
	for _, canForce := range []bool{false, true} {
		testkit.Bubble(t, func(t *testing.T) {
			w := &window{rng: testkit.Rand(t), ends: time.Now().Add(time.Hour)}
			account := Account{Rate: &stint.Limit{Events: 100, Per: time.Hour}, Backend: w, Node: w, CanForce: canForce}
			stream, other := NewMeter(account, 100), NewMeter(account, 50)
			defer stream.Finish(t.Context(), 0)
			defer other.Finish(t.Context(), 0)
			stream.Hold(t.Context())
			stream.Follow(t.Context(), func() int64 { return 70 }, func(error) {})
			time.Sleep(holdTTL)
			other.Watch()
			if !other.OthersHold(30) || other.OthersHold(31) {
				t.Errorf("CanForce %t: want exactly 30 held", canForce)
			}
		})
	}
}
