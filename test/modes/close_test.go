package modes_test

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// wrappedNode hides from the middleware that its taker is a node.
type wrappedNode struct{ *stint.Node }

type closeCase struct {
	name    string
	age     time.Duration // of the requests at Close
	queued  int           // requests per key that wait for its slot
	wrapped bool
}

func TestCloseReleasesMiddlewareSlots(t *testing.T) {
	for _, mode := range []stint.Mode{stint.Shared, stint.Owner, stint.Strict} {
		t.Run(mode.String(), func(t *testing.T) {
			var e environment
			if mode == stint.Strict {
				e.redis = redistest.Start(t).VirtualClient()
			}
			for _, c := range []closeCase{
				{name: "new", age: 10 * time.Millisecond},
				{name: "renewed", age: 8 * time.Second},
				{name: "wrapped", age: time.Second, wrapped: true},
				{name: "queued", age: 100 * time.Millisecond, queued: 3},
			} {
				t.Run(c.name, func(t *testing.T) {
					nodetest.Run(t, func(r *nodetest.Rig) {
						e.Rig = r
						if mode == stint.Strict {
							aloneWithStore(&e)
							aloneWithStore(&e)
						} else {
							r.Cluster(2)
						}
						c.check(r, stint.Concurrent(1).WithName("sockets").WithMode(mode), r.Nodes[0], r.Nodes[1])
					})
				})
			}
		})
	}
}

func (c closeCase) check(r *nodetest.Rig, l stint.Limit, leaving, staying *stint.Node) {
	const keys = 6 // with different owners
	hold := func(node *stint.Node, key string) bool {
		h, err := node.Hold(r.Context(), key, l, 1, time.Hour)
		if err != nil {
			r.Fatal(err)
		}
		return h.OK
	}
	var log strings.Builder
	options := httplimit.Options{
		Rules:    []httplimit.Rule{{Limit: l, Key: httplimit.Header("Host")}},
		SlotWait: time.Duration(c.queued) * time.Second, Logger: slog.New(slog.NewTextHandler(&log, nil)),
	}
	var taker stint.Taker = leaving
	if c.wrapped {
		taker = wrappedNode{leaving}
	}
	limit, err := httplimit.New(taker, options)
	if err != nil {
		r.Fatal(err)
	}
	handler := limit(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(20 * time.Second) }))
	var requests sync.WaitGroup
	defer requests.Wait()
	connect := func(key string) {
		requests.Go(func() { handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "http://"+key, nil)) })
	}
	expectFree := func(want bool, when string) {
		for i := range keys {
			if got := hold(staying, fmt.Sprint("key", i)); got != want {
				r.Errorf("%s: the slot of key%d is free: %t, want %t", when, i, got, want)
			}
		}
	}
	staying.Limiter(l)
	hold(leaving, "job")
	r.Sync()
	for i := range keys * (1 + c.queued) {
		connect(fmt.Sprint("key", i%keys))
	}
	time.Sleep(c.age)
	expectFree(false, "before Close")

	if err := leaving.Close(r.Context()); err != nil {
		r.Fatal(err)
	}
	time.Sleep(20 * time.Millisecond)
	expectFree(true, "after Close")
	if hold(staying, "job") {
		r.Error("Close released the caller's own hold")
	}
	connect("late")
	r.Sync()
	if hold(leaving, "late") {
		r.Error("a closed node does not limit new requests")
	}

	requests.Wait()
	r.Sync()
	expectFree(false, "after the old handlers ended")
	if log.Len() > 0 {
		r.Errorf("the middleware logged:\n%s", &log)
	}
}
