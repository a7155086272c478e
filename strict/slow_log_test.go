package strict_test

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

// A laggingClient delays each script.
type laggingClient struct {
	strict.Client
	lag atomic.Int64
}

func (c *laggingClient) Eval(ctx context.Context, text string, keys, args []string) (string, error) {
	time.Sleep(time.Duration(c.lag.Load()))
	return c.Client.Eval(ctx, text, keys, args)
}

func TestSlowRedisIsLoggedOnce(t *testing.T) {
	client := &laggingClient{Client: redistest.Start(t).VirtualClient()}
	nodetest.Run(t, func(r *nodetest.Rig) {
		log := &syncLog{}
		store, _ := strict.New(client, nil)
		n := r.Open(stint.Config{Strict: store, MaxKeys: nodetest.MaxKeys, Logger: slog.New(slog.NewTextHandler(log, nil))})
		for i, phase := range []struct {
			lag                  time.Duration
			takes                int // about one a second
			warnings, recoveries int
		}{
			{200 * time.Millisecond, 2, 0, 0}, // a stall
			{0, 30, 0, 0},
			{100 * time.Millisecond, 60, 1, 0},
			{0, 2, 1, 0},
			{100 * time.Millisecond, 30, 1, 0},
			{0, 30, 1, 1},
			{100 * time.Millisecond, 30, 2, 1},
		} {
			client.lag.Store(int64(phase.lag))
			for range phase.takes {
				n.Allow(key, daily)
				time.Sleep(time.Second)
			}
			text := log.text()
			if strings.Count(text, "store is slow") != phase.warnings || strings.Count(text, "no longer slow") != phase.recoveries {
				t.Errorf("phase %d: want %d warnings and %d recoveries, got:\n%s", i, phase.warnings, phase.recoveries, text)
			}
		}
	})
}
