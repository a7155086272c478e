package strict

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// A delayingStore lets calls with a hold time out while delay is set. The test delivers them later.
type delayingStore struct {
	*Store
	delay atomic.Bool
	late  [][]stint.StoreAsk
}

func (s *delayingStore) Decide(ctx context.Context, asks []stint.StoreAsk, into []stint.StoreAnswer) error {
	if s.delay.Load() && asks[0].TTL > 0 {
		s.late = append(s.late, slices.Clone(asks))
		return failed(context.DeadlineExceeded, true)
	}
	return s.Store.Decide(ctx, asks, into)
}

// Redis keeps no record of a release, so a renewal that sent a missing hold again could occupy a released slot.
func TestRenewalOccupiesNoReleasedSlot(t *testing.T) {
	server, ctx := redistest.Start(t), t.Context()
	s := &delayingStore{Store: open(t, server, nil)}
	node, err := stint.Open(stint.Config{Strict: s, StrictTimeout: 20 * time.Second, MaxKeys: 1000})
	wantSlotError(t, err, nil)
	t.Cleanup(func() { _ = node.Close(ctx) })
	l := node.Limiter(stint.Concurrent(2).WithMode(stint.Strict))

	server.Kill()
	id := wantSlot(t, l, true, stint.SourceFallback)
	server.Launch()
	testkit.Eventually(t, time.Minute, "the store recovers", func() bool { return l.Peek("other").Source == stint.SourceStrict })

	s.delay.Store(true)
	wantSlotError(t, node.Renew(ctx, id, time.Hour), nil)
	s.delay.Store(false)
	wantSlotError(t, node.Release(ctx, id), nil)
	for _, asks := range s.late {
		wantSlotError(t, s.Store.Decide(ctx, asks, make([]stint.StoreAnswer, len(asks))), nil)
	}

	wantSlot(t, l, true, stint.SourceStrict)
	wantSlot(t, l, true, stint.SourceStrict)
	wantSlot(t, l, false, stint.SourceStrict)
}
