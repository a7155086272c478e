package manual_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/stinttest"
	"github.com/stint-go/stint/strict"
)

// This file checks the code and the examples of docs/modes.md and docs/reference/strict.md.

func TestDeployLowersABucket(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		nodes := stinttest.Cluster(t, 2)
		from, to := stint.PerHour(1000).WithName("api"), stint.PerHour(100).WithName("api")
		old := nodes[0].Limiter(from)
		old.AllowN("ann", 500)
		time.Sleep(time.Second)
		lowered := nodes[1].Limiter(to)
		wantSlowed := func(l *stint.Limiter) {
			t.Helper()
			if d := l.Peek("ann"); d.OK || d.RetryAfter < 30*time.Second || d.RetryAfter > 36*time.Second {
				t.Errorf("got %+v, want the next request in just under 36 s", d)
			}
		}
		wantSlowed(lowered)
		time.Sleep(time.Second)
		if d := old.AllowN("ann", 500); !d.OK {
			t.Errorf("the old replica denied the remaining 500: %+v", d)
		}
		time.Sleep(time.Second)
		must(t, nodes[0].SetLimit(to))
		wantSlowed(old)
		wantSlowed(lowered)
	})
}

func serveWithRedis(ctx context.Context, redisURL string, serve func(billing *stint.Limiter)) error {
	store, err := strict.Open(redisURL, nil) // such as redis://127.0.0.1:6379
	if err != nil {
		return err
	}
	defer store.Close()
	cfg, err := stint.ConfigFromEnv() // reads STINT_GOSSIP and the other variables, as Start does
	if err != nil {
		return err
	}
	cfg.Strict, cfg.Logger = store, slog.Default()
	node, err := stint.Open(cfg)
	if err != nil {
		return err
	}
	defer node.Stop() // writes the last usage to Redis, so it must run before store.Close
	if err := node.Ready(ctx); err != nil {
		return err
	}
	billing := node.Limiter(stint.PerDay(1000).WithName("billing").WithMode(stint.Strict))
	serve(billing)
	return nil
}

func TestRedisKeepsUsageBetweenProcesses(t *testing.T) {
	redis := redistest.Start(t)
	t.Setenv("STINT_STRICT_TIMEOUT", "10s") // a busy machine must not cause a fallback
	for _, want := range []bool{true, false} {
		must(t, serveWithRedis(t.Context(), redis.URL(), func(billing *stint.Limiter) {
			if d := billing.AllowN("acme", 600); d.OK != want || d.Source != stint.SourceStrict {
				t.Errorf("got %+v, want OK = %v from Redis", d, want)
			}
		}))
	}
}

type traced struct{ stint.Store }

func (t traced) Unwrap() stint.Store { return t.Store }

func TestWrappedStoreSupportsConcurrencyLimits(t *testing.T) {
	store, err := strict.Open(redistest.Start(t).URL(), nil)
	must(t, err)
	defer store.Close()
	node, err := stint.Open(stint.Config{Strict: traced{store}})
	must(t, err)
	defer node.Stop()
	must(t, node.SetLimit(stint.Concurrent(2).WithName("exports").WithMode(stint.Strict)))
}

func TestLimitThatIsNeverExceeded(t *testing.T) {
	limit := stint.PerMinute(100).WithName("payments").WithAlgorithm(stint.SlidingLog).
		WithMode(stint.Strict).WithOnFailure(stint.FailClosed)

	redis := redistest.Start(t)
	store, err := strict.Open(redis.URL(), nil)
	must(t, err)
	defer store.Close()
	var replicas [2]*stint.Limiter // they do not reach each other, as in a split
	for i := range replicas {
		node, err := stint.Open(stint.Config{Strict: store, StrictTimeout: 2 * time.Second})
		must(t, err)
		defer node.Stop()
		replicas[i] = node.Limiter(limit)
	}
	allowed := 0
	for i := range 150 {
		if replicas[i%2].Allow("acme").OK {
			allowed++
		}
	}
	if allowed != 100 {
		t.Errorf("%d requests were allowed, want 100", allowed)
	}
	redis.Kill()
	if d := replicas[0].Allow("globex"); d.OK || d.Source != stint.SourceFallback {
		t.Errorf("without Redis: got %+v, want a denial by the failure policy", d)
	}
}
