package manual_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// This file checks "Ban callers who exceed a limit" in docs/reference/limits.md.

// A balancer is a proxy at 10.0.0.9, which sends each request to the next of three replicas.
type balancer struct {
	replicas []http.Handler
	sent     atomic.Int64
}

func newBalancer(r *nodetest.Rig, limit func(node *stint.Node, mux http.Handler) http.Handler) *balancer {
	b := new(balancer)
	for _, node := range r.Cluster(3) {
		b.replicas = append(b.replicas, limit(node, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})))
	}
	r.Sync()
	return b
}

func (b *balancer) get(client string) (w *httptest.ResponseRecorder, banned bool) {
	r, _ := http.NewRequest("GET", "/", nil)
	r.RemoteAddr = client + ":1"
	(&httputil.ProxyRequest{In: r, Out: r}).SetXForwarded()
	r.RemoteAddr = "10.0.0.9:1"
	w = httptest.NewRecorder()
	b.replicas[b.sent.Add(1)%3].ServeHTTP(w, r)
	return w, strings.Contains(w.Body.String(), `"banned":true`)
}

func nestedBan(node *stint.Node, mux http.Handler) http.Handler {
	const proxies = "10.0.0.0/8" // your load balancer's network
	limited := httplimit.Must(node, httplimit.PerClient(stint.PerMinute(100).WithName("api"), proxies))
	banning := httplimit.Must(node, httplimit.PerClient(stint.PerMinute(3000).WithName("abuse").WithBan(10*time.Minute), proxies))
	handler := banning(limited(mux))
	return handler
}

func TestOnlyAFloodIsBanned(t *testing.T) {
	for _, c := range []struct{ workers, minutes int64 }{{32, 2}, {32, 15}, {48, 15}} {
		t.Run(fmt.Sprintf("%d workers for %d minutes", c.workers, c.minutes), func(t *testing.T) {
			if c.minutes > 2 {
				testkit.Long(t)
			}
			nodetest.Run(t, func(r *nodetest.Rig) { testOnlyAFloodIsBanned(r, c.workers, c.minutes) })
		})
	}
}

func testOnlyAFloodIsBanned(r *nodetest.Rig, workers, minutes int64) {
	b, start := newBalancer(r, nestedBan), time.Now()
	var clients sync.WaitGroup
	repeat := func(request func() (pause time.Duration)) {
		clients.Go(func() {
			for time.Since(start) < time.Duration(minutes)*time.Minute {
				time.Sleep(request())
			}
		})
	}

	var workerServed, workerBanned, bystanderDenied, floodServed, floodBannedSeconds atomic.Int64
	for range workers {
		repeat(func() time.Duration {
			w, banned := b.get("203.0.113.1")
			if banned {
				workerBanned.Add(1)
			} else if w.Code == http.StatusOK {
				workerServed.Add(1)
			}
			seconds, _ := strconv.Atoi(w.Header().Get("Retry-After"))
			return time.Duration(seconds)*time.Second + 5*time.Millisecond
		})
	}
	repeat(func() time.Duration {
		if w, _ := b.get("203.0.113.2"); w.Code != http.StatusOK {
			bystanderDenied.Add(1)
		}
		return time.Second
	})
	repeat(func() time.Duration { // 500 a second, which pause while the flood is banned to keep the test short
		w, banned := b.get("203.0.113.3")
		if banned {
			floodBannedSeconds.Add(1)
			return time.Second
		}
		if w.Code == http.StatusOK {
			floodServed.Add(1)
		}
		return 2 * time.Millisecond
	})
	clients.Wait()

	if workerBanned.Load() > 0 || workerServed.Load() < 100*minutes || workerServed.Load() > 100*minutes+110 {
		r.Errorf("the workers met a ban %d times and were served %d times, want no ban, and 100 a minute after their burst", workerBanned.Load(), workerServed.Load())
	}
	if bystanderDenied.Load() > 0 {
		r.Errorf("the bystander was denied %d times", bystanderDenied.Load())
	}
	if floodBannedSeconds.Load() < 60*minutes-20 || floodServed.Load() > 250 {
		r.Errorf("the flood was banned for %d s and served %d times, want only a short burst before each ban", floodBannedSeconds.Load(), floodServed.Load())
	}
	for _, node := range r.Nodes {
		if problems := node.Problems(); len(problems) > 0 {
			r.Errorf("got the problems %v, want none", problems)
		}
	}
}

// In shared mode, the header can announce a request that another replica has already used.
func TestBanOnTheOnlyLimitSparesClientsThatObeyTheHeader(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		b := newBalancer(r, func(node *stint.Node, mux http.Handler) http.Handler {
			only := stint.PerMinute(100).WithName("api").WithBan(time.Minute).WithMode(stint.Owner)
			return httplimit.Must(node, httplimit.PerClient(only, "10.0.0.0/8"))(mux)
		})
		for client := range 10 {
			for i := range 120 {
				w, _ := b.get(fmt.Sprint("203.0.113.", client))
				var remaining, reset time.Duration
				if _, err := fmt.Sscanf(w.Header().Get("RateLimit"), `"api";r=%d;t=%d`, &remaining, &reset); err != nil || w.Code != http.StatusOK {
					r.Fatalf("request %d of client %d: got %d %s, %v", i, client, w.Code, w.Body, err)
				}
				if remaining == 0 {
					time.Sleep(reset * time.Second)
				}
				time.Sleep(20 * time.Millisecond)
			}
		}
	})
}
