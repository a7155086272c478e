package rules

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// A route with limits of several owners and modes is exact, and its denials consume nothing.
func TestOwnerModeMiddleware(t *testing.T) {
	const file = `
limits:
  login: 5/15m mode=owner on_failure=closed
  site: 1000/24h mode=owner
  api: 100/24h
tiers: {free: [api, login]}
default_tier: free
routes:
  POST /login: {limits: [site, tier], key: everyone}
`
	nodetest.Run(t, func(r *nodetest.Rig) {
		var served atomic.Int64
		var handlers []http.Handler
		for _, n := range r.Cluster(5) {
			l, _ := live(r.T, n, file)
			with, err := Middleware(n, l, nil, httplimit.Options{})
			if err != nil {
				r.Fatal(err)
			}
			handlers = append(handlers, with(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { served.Add(1) })))
		}
		for caller := range 10 {
			ip := fmt.Sprint("192.0.2.", caller)
			var wg sync.WaitGroup
			for i := range 25 {
				wg.Go(func() { handlers[i%5].ServeHTTP(httptest.NewRecorder(), ask("POST /login", ip+":5")) })
			}
			wg.Wait()
			if got := served.Swap(0); got != 5 {
				r.Errorf("%s: served %d, want 5", ip, got)
			}
			r.Sync()
			api, _ := r.Nodes[0].Limit("api")
			r.CheckRemaining(95, ip, api, r.Nodes...)
		}
		site, _ := r.Nodes[0].Limit("site")
		r.CheckRemaining(950, "", site, r.Nodes...)
	})
}
