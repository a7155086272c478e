package modes_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/client"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/daemon"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// A distantServer is a handler whose responses take time to arrive.
type distantServer struct {
	handler http.HandlerFunc
	latency time.Duration
}

func (s distantServer) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	s.handler(w, r)
	select {
	case <-time.After(s.latency):
		return w.Result(), nil
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

type daemonLimit struct {
	client *client.Client
	limit  stint.Limit
}

func (d daemonLimit) Wait(ctx context.Context, key string, n int64) error {
	return d.client.Wait(ctx, key, d.limit, n)
}

// At twice the rate, every call that is sent is answered, and those that fail take no turns from the others.
func TestOutgoingCallsAreAnsweredUnderOverload(t *testing.T) {
	testkit.Long(t)
	for name, tt := range map[string]struct {
		mode  stint.Mode
		setUp func(*environment) []*stint.Node
	}{
		"local":  {stint.Local, standalone},
		"shared": {stint.Shared, cluster},
		"owner":  {stint.Owner, cluster},
		"strict": {stint.Strict, withStore},
		"daemon": {stint.Shared, standalone},
	} {
		t.Run(name, func(t *testing.T) {
			var e environment
			if tt.mode == stint.Strict {
				e.redis = redistest.Start(t).VirtualClient()
			}
			nodetest.Run(t, func(r *nodetest.Rig) {
				e.Rig = r
				pace := stint.PerSecond(50).WithAlgorithm(stint.LeakyBucket).WithName("partner").WithMode(tt.mode)
				var limits []httplimit.Waiter
				for _, node := range tt.setUp(&e) {
					limits = append(limits, node.Limiter(pace))
				}
				if name == "daemon" {
					server := distantServer{daemon.New(r.Nodes[0], slog.New(slog.DiscardHandler)).Handler().ServeHTTP, 10 * time.Millisecond}
					c, err := client.New(client.Config{URL: "http://localhost", HTTP: &http.Client{Transport: server}})
					if err != nil {
						r.Fatal(err)
					}
					defer c.Close()
					limits[0] = daemonLimit{c, pace}
				}
				overloadPartner(r, limits)
			})
		})
	}
}

// overloadPartner offers about 100 calls a second, and checks those that start once the queue is full.
func overloadPartner(r *nodetest.Rig, limits []httplimit.Waiter) {
	const least = 49 // answers per second
	const warmUp, seconds = 20 * time.Second, 10
	type counts struct{ sent, answered, otherErrors atomic.Int64 }
	var early, late counts
	var calls sync.WaitGroup
	for i, start := 0, time.Now(); time.Since(start) < warmUp+seconds*time.Second; i++ {
		c := &late
		if time.Since(start) < warmUp {
			c = &early
		}
		calls.Go(func() {
			partner := distantServer{func(http.ResponseWriter, *http.Request) { c.sent.Add(1) }, 300 * time.Millisecond}
			transport := &httplimit.Transport{Base: partner, Limit: limits[i%len(limits)], QueueTimeout: 5 * time.Second}
			resp, err := (&http.Client{Timeout: 10 * time.Second, Transport: transport}).Post("http://partner.test/", "", nil)
			if err == nil {
				resp.Body.Close()
				c.answered.Add(1)
			} else if _, ok := errors.AsType[*stint.WaitError](err); !ok {
				c.otherErrors.Add(1)
			}
		})
		time.Sleep(9973 * time.Microsecond) // out of step with the turns, as real traffic is
	}
	calls.Wait()
	sent, answered := late.sent.Load(), late.answered.Load()
	r.Logf("in %d s, %d calls were sent, %d answered, and %d failed without a WaitError", seconds, sent, answered, late.otherErrors.Load())
	if sent != answered || answered < least*seconds || answered > 51*seconds || late.otherErrors.Load() > 0 {
		r.Errorf("want %d to 51 calls a second sent and answered, and a WaitError for the others", least)
	}
}
