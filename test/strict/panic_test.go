package strict_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

type faultyCaller struct{}

// A wrapper around the store panics in one caller's nth call, and perhaps in its later ones too. The caller recovers,
// as net/http does, and the key's next caller must be served.
func TestPanicInStoreBlocksNoKey(t *testing.T) {
	testkit.Long(t)
	rate := func(name string) stint.Limit { return stint.PerSecond(1).WithName(name).WithMode(stint.Strict) }
	operations := map[string]func(ctx context.Context, node *stint.Node, key string) error{
		"Wait": func(ctx context.Context, node *stint.Node, key string) error {
			node.Allow(key, rate("a"))
			return node.Limiter(rate("a")).Wait(ctx, key, 1)
		},
		"WaitAll": func(ctx context.Context, node *stint.Node, key string) error {
			leaky := rate("leaky").WithAlgorithm(stint.LeakyBucket).WithBurst(3)
			node.Allow(key, leaky)
			node.Allow(key, rate("b"))
			return node.WaitAll(ctx, []stint.Take{{Key: key, Limit: leaky}, {Key: key, Limit: rate("b")}})
		},
		"a canceled Wait": func(ctx context.Context, node *stint.Node, key string) error {
			leaky := node.Limiter(rate("leaky").WithAlgorithm(stint.LeakyBucket).WithBurst(3))
			leaky.Allow(key)
			impatient, cancel := context.WithCancel(ctx)
			time.AfterFunc(100*time.Millisecond, cancel)
			if err := leaky.Wait(impatient, key, 1); !errors.Is(err, context.Canceled) {
				return fmt.Errorf("got %v, want a cancellation", err)
			}
			return leaky.Wait(ctx, key, 1)
		},
		"middleware": func(ctx context.Context, node *stint.Node, key string) error {
			host, w := httplimit.Header("Host"), httptest.NewRecorder()
			httplimit.Must(node, httplimit.Options{SlotWait: time.Second, Rules: []httplimit.Rule{
				{Limit: rate("input"), Key: host, Outcome: httplimit.ReportedCost()},
				{Limit: rate("output"), Key: host, Outcome: httplimit.ReportedCost()},
				{Limit: rate("failures"), Key: host, Outcome: httplimit.CountStatus(401)},
				{Limit: stint.Concurrent(1).WithName("slots"), Key: host},
			}})(http.NotFoundHandler()).ServeHTTP(w, httptest.NewRequestWithContext(ctx, "GET", "http://"+key, nil))
			if w.Code != http.StatusNotFound {
				return fmt.Errorf("status %d", w.Code)
			}
			return nil
		},
	}
	redis := redistest.Start(t).VirtualClient()
	for name, operation := range operations {
		for _, panics := range []int{1, 100} {
			t.Run(fmt.Sprintf("%s with up to %d panics", name, panics), func(t *testing.T) {
				nodetest.Run(t, func(r *nodetest.Rig) {
					store, err := strict.New(redis, nil)
					if err = errors.Join(err, redis.Flush()); err != nil {
						r.Fatal(err)
					}
					r.Cleanup(func() { store.Close() })
					var first, calls int
					node := r.Open(stint.Config{Strict: &nodetest.Store{Next: store, Intercept: func(c nodetest.Call, next func() error) error {
						if c.Context.Value(faultyCaller{}) != nil {
							if calls++; first <= calls && calls < first+panics {
								panic("bug")
							}
						}
						return next()
					}}})
					for first = 1; ; first++ {
						key := fmt.Sprint("key", first)
						calls = 0
						panicked := recovers(func() { _ = operation(context.WithValue(r.Context(), faultyCaller{}, true), node, key) })
						if panicked != (calls >= first) || calls == 0 {
							r.Fatalf("a panic in call %d of %d reached the caller: %v", first, calls, panicked)
						}
						if !panicked {
							return
						}
						time.Sleep(5 * time.Second)
						ctx, cancel := context.WithTimeout(r.Context(), 10*time.Second)
						if err := operation(ctx, node, key); err != nil {
							r.Errorf("after a panic in call %d, the next caller got %v", first, err)
						}
						cancel()
					}
				})
			})
		}
	}
}

func recovers(f func()) (panicked bool) {
	defer func() { panicked = recover() != nil }()
	f()
	return false
}
