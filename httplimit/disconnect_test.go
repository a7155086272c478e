package httplimit

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
)

// distant decides holds at once and responds later, a denial sooner than a grant.
type distant struct{ *stint.Node }

func (d distant) Hold(ctx context.Context, key string, l stint.Limit, n int64, ttl time.Duration) (*stint.Hold, error) {
	h, err := d.Node.Hold(ctx, key, l, n, ttl)
	if time.Sleep(10 * time.Millisecond); err == nil && h.OK {
		time.Sleep(10 * time.Millisecond)
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return h, err
}

func TestDisconnectDuringHoldCostsNothing(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		node, l := alone(t), stint.PerDay(10)
		h := byOutcome(t, distant{node}, l, ReportedCost(), func(http.ResponseWriter, *http.Request) { t.Error("the handler ran") })
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "GET", "/", nil))
		checkCharged(t, node, l, 0)
	})
}

func TestAbandonedResponseCountsByItsStatus(t *testing.T) {
	for status, want := range map[int]int64{200: 0, 401: 2} {
		node, l := alone(t), stint.PerDay(10)
		func() {
			defer func() { _ = recover() }()
			get(byOutcome(t, node, l, CountStatus(401), func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(status)
				panic(http.ErrAbortHandler)
			}))
		}()
		checkCharged(t, node, l, want)
	}
}

func TestOpenHoldsShortenRetryAfter(t *testing.T) {
	for _, remote := range []bool{false, true} {
		testkit.Bubble(t, func(t *testing.T) {
			node, l := alone(t), limit(t, "login", "20/15m algorithm=sliding-log")
			var taker stint.Taker = node
			if remote {
				taker = distant{node}
			}
			burst := func(status int, want string) {
				var wg sync.WaitGroup
				for range 15 {
					h := byOutcome(t, taker, l, CountStatus(401), func(w http.ResponseWriter, _ *http.Request) {
						time.Sleep(100 * time.Millisecond)
						w.WriteHeader(status)
					})
					wg.Go(func() {
						if resp := get(h); resp.StatusCode == 429 && resp.Header.Get("Retry-After") != want {
							t.Errorf("remote %v: Retry-After is %s, want %s", remote, resp.Header.Get("Retry-After"), want)
						}
					})
				}
				wg.Wait()
			}
			burst(200, "1")
			burst(401, "1")
			burst(200, "900") // the failures are final now
		})
	}
}

// obeysContext settles nothing under a context that has ended, like the client of a daemon.
type obeysContext struct{ *stint.Node }

func (o obeysContext) Hold(ctx context.Context, key string, l stint.Limit, n int64, ttl time.Duration) (*stint.Hold, error) {
	h, err := o.Node.Hold(ctx, key, l, n, ttl)
	if err != nil {
		return nil, err
	}
	return stint.NewHold(h.Decision, h.ID(), o), nil
}

func (o obeysContext) Settle(ctx context.Context, id stint.HoldID, actual int64) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return o.Node.Settle(ctx, id, actual)
}

func TestDisconnectDoesNotAvoidTheCost(t *testing.T) {
	node, l := alone(t), stint.PerDay(10)
	ctx, disconnect := context.WithCancel(t.Context())
	defer disconnect()
	byOutcome(t, obeysContext{node}, l, ReportedCost(), func(_ http.ResponseWriter, r *http.Request) {
		SetCost(r.Context(), 7)
		disconnect()
	}).ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "GET", "/", nil))
	checkCharged(t, node, l, 7)
}
