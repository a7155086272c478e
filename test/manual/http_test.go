package manual_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/client"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

// "Use a daemon instead of a node" in docs/reference/http.md.
func TestMiddlewareWhileTheDaemonIsDown(t *testing.T) {
	down := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }))
	defer down.Close()
	daemonURL := down.URL

	remote, err := client.New(client.Config{URL: daemonURL, Failure: client.FailOpen})
	must(t, err)
	defer remote.Close()
	closed, err := client.New(client.Config{URL: daemonURL, Failure: client.FailClosed})
	must(t, err)
	defer closed.Close()
	unset, err := client.New(client.Config{URL: daemonURL})
	must(t, err)
	defer unset.Close()

	for name, tt := range map[string]struct {
		taker  stint.Taker
		failed httplimit.Failed
		want   int
	}{
		"client.FailOpen":      {remote, httplimit.FailClosed, http.StatusOK},
		"client.FailClosed":    {closed, "", http.StatusTooManyRequests},
		"neither setting":      {unset, "", http.StatusOK},
		"httplimit.FailClosed": {unset, httplimit.FailClosed, http.StatusServiceUnavailable},
	} {
		options := httplimit.PerClient(stint.PerMinute(10).WithName("api"))
		options.Failed = tt.failed
		limited := httplimit.Must(tt.taker, options)
		w := httptest.NewRecorder()
		limited(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
		if w.Code != tt.want {
			t.Errorf("%s: got %d, want %d", name, w.Code, tt.want)
		}
	}
}

// A pool is a service with a rate per caller and common slots, as in "Cap parallel requests" in docs/reference/http.md.
type pool struct {
	rate, slots    stint.Limit
	slotWait, work time.Duration
	outerRate      bool // the rate has a middleware of its own, as the page advises
}

func (p pool) handler(node *stint.Node) http.Handler {
	work := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(p.work) })
	rate := httplimit.Rule{Limit: p.rate, Key: httplimit.Header("Host")}
	slots := httplimit.Rule{Limit: p.slots, Key: httplimit.Everyone()}
	if !p.outerRate {
		return httplimit.Must(node, httplimit.Options{SlotWait: p.slotWait, Rules: []httplimit.Rule{rate, slots}})(work)
	}
	outer := httplimit.Must(node, httplimit.Options{Rules: []httplimit.Rule{rate}})
	inner := httplimit.Must(node, httplimit.Options{SlotWait: p.slotWait, Rules: []httplimit.Rule{slots}})
	return outer(inner(work))
}

// traffic sends requests in the background. Read its results after Wait.
type traffic struct {
	sync.WaitGroup
	mu             sync.Mutex
	served, denied int
	slowest        time.Duration
}

func (tr *traffic) send(h http.Handler, caller string) {
	tr.Go(func() {
		w, start := httptest.NewRecorder(), time.Now()
		h.ServeHTTP(w, &http.Request{Method: "GET", Host: caller, URL: &url.URL{Path: "/"}})

		tr.mu.Lock()
		defer tr.mu.Unlock()
		tr.slowest = max(tr.slowest, time.Since(start))
		switch w.Code {
		case http.StatusOK:
			tr.served++
		case http.StatusTooManyRequests:
			tr.denied++
		}
	})
}

func (tr *traffic) String() string {
	return fmt.Sprintf("%d served and %d denied, the slowest in %v", tr.served, tr.denied, tr.slowest)
}

// crowdSize exceeds the number of denials that a middleware remembers.
const crowdSize = 600

// spendCrowd uses up the rate of each caller in the crowd, at even intervals, so that their refills do not coincide.
func (p pool) spendCrowd(r *nodetest.Rig, node *stint.Node) {
	// A ticker, because the time that the takes need would otherwise let the first of the crowd refill.
	ticker := time.NewTicker(p.rate.Per / time.Duration(p.rate.Events*crowdSize))
	defer ticker.Stop()
	for i := range crowdSize {
		<-ticker.C
		if d := node.Limiter(p.rate).AllowN(fmt.Sprint("crowd", i), p.rate.Events); !d.OK {
			r.Fatalf("got %+v, want the whole rate", d)
		}
	}
}

// The crowd's next events are due within SlotWait, so one middleware lets it queue.
func TestOuterRateKeepsACrowdOutOfTheQueue(t *testing.T) {
	testkit.Long(t)
	const requests, perSecond, visitors = 12_000, 3000, 25
	p := pool{
		rate: stint.PerMinute(10).WithName("rate"), slots: stint.Concurrent(10).WithName("slots").WithMode(stint.Owner),
		slotWait: 10 * time.Second, work: 20 * time.Millisecond,
	}
	for _, p.outerRate = range []bool{false, true} {
		nodetest.Run(t, func(r *nodetest.Rig) {
			nodes := r.Cluster(2)
			replicas := []http.Handler{p.handler(nodes[0]), p.handler(nodes[1])}
			p.spendCrowd(r, nodes[0])

			// The queue forms once all slots are occupied, and then lasts. Without this burst, chance decides when.
			var burst, crowd, valid traffic
			for i := range 2 * p.slots.Events {
				burst.send(replicas[i%2], fmt.Sprint("early", i))
			}
			random := testkit.Rand(r.T)
			for i := range requests {
				crowd.send(replicas[i%2], fmt.Sprint("crowd", random.IntN(crowdSize)))
				if every := requests / visitors; (i+1)%every == 0 { // in turns, because the slots' owner may have no queue
					valid.send(replicas[i/every%2], fmt.Sprint("visitor", i))
				}
				time.Sleep(time.Second / perSecond)
			}
			burst.Wait()
			crowd.Wait()
			valid.Wait()
			r.Logf("outer rate %v: valid callers had %v; the crowd had %v", p.outerRate, &valid, &crowd)

			// The crowd's allowed requests occupy under three slots on average, so a request rarely waits for another.
			if p.outerRate && (valid.served != visitors || burst.denied > 0 || valid.slowest > 3*p.work) {
				r.Errorf("the burst had %v; want it served, and all %d valid callers within %v", &burst, visitors, 3*p.work)
			}
			if !p.outerRate && valid.slowest < time.Second {
				r.Error("the crowd no longer delays valid callers, so check the page's advice")
			}
		})
	}
}

type countingRedis struct {
	*redistest.VirtualClient
	calls atomic.Int64
}

func (c *countingRedis) Eval(ctx context.Context, script string, keys, args []string) (string, error) {
	c.calls.Add(1)
	return c.VirtualClient.Eval(ctx, script, keys, args)
}

func TestOuterRateKeepsACrowdFromRedis(t *testing.T) {
	testkit.Long(t)
	const requests = 3000
	p := pool{
		rate: stint.PerMinute(60).WithName("rate"), slots: stint.Concurrent(10).WithName("slots").WithMode(stint.Strict),
		slotWait: 2 * time.Second,
	}
	for _, p.outerRate = range []bool{false, true} {
		redis := &countingRedis{VirtualClient: redistest.Start(t).VirtualClient()}
		nodetest.Run(t, func(r *nodetest.Rig) {
			store, err := strict.New(redis, nil)
			must(r.T, err)
			node := r.Open(stint.Config{MaxKeys: nodetest.MaxKeys, Strict: store})
			r.Sync() // the calls of a starting node are not counted
			h := p.handler(node)
			p.spendCrowd(r, node)

			var crowd, valid traffic
			before := redis.calls.Load()
			for i := range requests {
				crowd.send(h, fmt.Sprint("crowd", i%crowdSize))
				crowd.Wait()
			}
			calls := redis.calls.Load() - before
			valid.send(h, "visitor")
			valid.Wait()
			r.Logf("outer rate %v: %d calls to Redis for a crowd that had %v", p.outerRate, calls, &crowd)

			if crowd.denied != requests || valid.served != 1 {
				r.Errorf("a valid caller had %v, want it served and the whole crowd denied", &valid)
			}
			if p.outerRate && calls > 0 {
				r.Error("want no call to Redis")
			}
			if !p.outerRate && calls < requests {
				r.Error("the crowd no longer reaches Redis, so check the page's advice")
			}
		})
	}
}

// One caller sends five requests at once to a single slot, and each works for a second.
func TestOuterRateCountsOnArrival(t *testing.T) {
	paced, ample := stint.PerSecond(2).WithBurst(1).WithName("rate"), stint.PerHour(10).WithName("rate")
	for name, tt := range map[string]struct {
		pool
		served int
		left   int64
	}{
		"the slot spreads a burst out":       {pool{rate: paced, slotWait: time.Minute}, 5, 1},
		"an outer rate denies that burst":    {pool{rate: paced, slotWait: time.Minute, outerRate: true}, 1, 1},
		"requests without a slot are free":   {pool{rate: ample, slotWait: time.Second / 2}, 1, 9},
		"an outer rate counts them":          {pool{rate: ample, slotWait: time.Second / 2, outerRate: true}, 1, 5},
		"a burst within an outer rate waits": {pool{rate: ample, slotWait: time.Minute, outerRate: true}, 5, 5},
	} {
		nodetest.Run(t, func(r *nodetest.Rig) {
			tt.slots, tt.work = stint.Concurrent(1).WithName("slots"), time.Second
			node := r.Standalone()
			h := tt.handler(node)
			var burst traffic
			for range 5 {
				burst.send(h, "ann")
			}
			burst.Wait()
			if left := node.Limiter(tt.rate).Peek("ann").Remaining; burst.served != tt.served || left != tt.left {
				r.Errorf("%s: got %v and %d events left, want %d served and %d left", name, &burst, left, tt.served, tt.left)
			}
		})
	}
}
