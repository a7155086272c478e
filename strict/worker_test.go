package strict

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/engine/storeapi"
	"github.com/stint-go/stint/internal/testkit"
)

func storeWithWorkers(t *testing.T) *Store {
	s, err := newStore(nil)
	if err != nil {
		t.Fatal(err)
	}
	s.workers.keeps = true
	t.Cleanup(s.workers.close)
	return s
}

func TestWorkersAreKeptOnlyWhileUsed(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		s := storeWithWorkers(t)
		call := func() {
			s.outlive(t.Context(), "k", func(context.Context) error { time.Sleep(time.Millisecond); return nil }, nil)
		}
		for range 50 {
			go call()
		}
		time.Sleep(time.Second)
		for _, want := range []int{50, 1, 1} {
			call()
			if s.workers.trim(); len(s.workers.idle) != want {
				t.Errorf("got %d idle workers, want %d", len(s.workers.idle), want)
			}
		}
		if s.workers.trim(); len(s.workers.idle) != 0 {
			t.Errorf("got %d workers without calls", len(s.workers.idle))
		}
	})
}

// The work has its caller's values, and ends only well after its caller. The next call is not affected.
func TestContextOfAbandonedWork(t *testing.T) {
	type key struct{}
	testkit.Bubble(t, func(t *testing.T) {
		s, start := storeWithWorkers(t), time.Now()
		ctx, cancel := context.WithTimeout(context.WithValue(t.Context(), key{}, "value"), time.Second)
		defer cancel()
		err := s.outlive(ctx, "k", func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }, func(ctx context.Context, err error) bool {
			return errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil && ctx.Value(key{}) == "value"
		})
		late, ok := errors.AsType[*storeapi.LateCall](err)
		if !ok || time.Since(start) != time.Second {
			t.Fatalf("got %v after %v", err, time.Since(start))
		}
		if <-late.Done(); !late.Undone() || time.Since(start) != time.Second+lateReplyTimeout {
			t.Errorf("the work ended after %v, and its undo had the right arguments: %v", time.Since(start), late.Undone())
		}
		if err := s.outlive(t.Context(), "k", context.Context.Err, nil); err != nil {
			t.Errorf("the next call got %v", err)
		}
	})
}
