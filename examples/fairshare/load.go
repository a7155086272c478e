package main

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const callDuration = 50 * time.Millisecond

// callBackend stands in for a handler that calls the backend.
func callBackend(http.ResponseWriter, *http.Request) { time.Sleep(callDuration) }

// balance stands in for a load balancer.
func balance(replicas []http.Handler) http.Handler {
	var requests atomic.Int64
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		replicas[int(requests.Add(1))%len(replicas)].ServeHTTP(w, r)
	})
}

// A group is a number of tenants who behave alike. Their IDs are name-0, name-1 and so on.
type group struct {
	name    string
	tenants int
	rate    int // of each tenant, in requests a second
}

func (g group) totalRate() int { return g.tenants * g.rate }

// A load is the traffic of tenants who never slow down, even if they are denied.
type load struct {
	groups  []group
	warmUp  time.Duration // uses up the bursts and fills the queue
	measure time.Duration
}

// A result is what a group got after the warm-up.
type result struct {
	group
	sent  int
	waits []time.Duration // of the requests that were served, shortest first
}

func (r result) servedShare() float64 { return float64(len(r.waits)) / float64(r.sent) }

func (r result) servedRate() float64 { return r.servedShare() * float64(r.totalRate()) }

func (r result) medianWait() time.Duration {
	if len(r.waits) == 0 {
		return 0
	}
	return r.waits[len(r.waits)/2]
}

// send returns a result for each group, once every request has a response.
func (l load) send(service http.Handler) []result {
	results := make([]result, len(l.groups))
	var groups sync.WaitGroup
	for i, g := range l.groups {
		random := rand.New(rand.NewPCG(1, uint64(i)))
		groups.Go(func() { results[i] = l.sendGroup(service, g, random) })
	}
	groups.Wait()
	return results
}

func (l load) sendGroup(service http.Handler, g group, random *rand.Rand) result {
	var mu sync.Mutex // guards got
	got := result{group: g}
	var requests sync.WaitGroup
	start := time.Now()
	interval := time.Second / time.Duration(g.totalRate())
	for i := range int((l.warmUp + l.measure) / interval) {
		// Without jitter, one group could always arrive just after a refill.
		due := time.Duration(i)*interval + time.Duration(random.Int64N(int64(interval)))
		time.Sleep(due - time.Since(start))
		requests.Go(func() {
			wait, served := request(service, fmt.Sprint(g.name, "-", i%g.tenants))
			if due < l.warmUp {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			got.sent++
			if served {
				got.waits = append(got.waits, wait)
			}
		})
	}
	requests.Wait()
	slices.Sort(got.waits)
	return got
}

func request(service http.Handler, tenant string) (wait time.Duration, served bool) {
	r := &http.Request{Method: "GET", URL: &url.URL{Path: "/"}, Header: http.Header{"X-Tenant": {tenant}}, Body: http.NoBody}
	w := httptest.NewRecorder()
	start := time.Now()
	service.ServeHTTP(w, r)
	return time.Since(start) - callDuration, w.Code == http.StatusOK
}
