package goredis

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// A wrappingHook puts its own text before each error.
type wrappingHook struct{ scriptCounter }

func (*wrappingHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if err := next(ctx, cmd); err != nil {
			return fmt.Errorf("cache: %w", err)
		}
		return nil
	}
}

func TestHookThatWrapsErrors(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	c := redis.NewClient(&redis.Options{Addr: server.Addr()})
	c.AddHook(new(wrappingHook))
	s := store(t, c)
	if d, err := s.Take(t.Context(), "ann", stint.PerDay(10), 1); err != nil || d.Remaining != 9 {
		t.Fatalf("got %d remaining, %v, want 9", d.Remaining, err)
	}
	server.Do("CONFIG", "SET", "maxmemory", "1")
	_, err := s.Take(t.Context(), "ann", stint.PerDay(10), 1)
	failure, ok := errors.AsType[*stint.StoreError](err)
	if !ok || failure.Cause != stint.CauseMemory || failure.Unknown || !strings.Contains(err.Error(), "cache: ") {
		t.Errorf("got %v, want a lack of memory, with the hook's text", err)
	}
}
