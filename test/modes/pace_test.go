package modes_test

import (
	"context"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// inWorkingModes runs test for each variant that decides by a count, with the limit's text completed.
func inWorkingModes(t *testing.T, rate string, test func(r *nodetest.Rig, nodes []*stint.Node, l stint.Limit)) {
	for _, v := range variants {
		if v.has(allowsAll|deniesAll|storeErrors) || strings.Contains(v.name, "failing") {
			continue
		}
		t.Run(v.name, func(t *testing.T) {
			var e environment
			if strings.HasPrefix(v.name, "strict") {
				e.redis = redistest.Start(t).VirtualClient()
			}
			nodetest.Run(t, func(r *nodetest.Rig) {
				e.Rig = r
				l, err := stint.ParseLimit(rate + " name=paced " + v.options)
				if err != nil {
					r.Fatal(err)
				}
				nodes := v.setUp(&e)
				for _, n := range nodes {
					n.Limiter(l)
				}
				if l.Mode == stint.Local {
					nodes = nodes[:1]
				}
				test(r, nodes, l)
			})
		})
	}
}

// Clients arrive five times as fast as a leaky bucket serves them, and many leave while they are delayed.
func TestDisconnectedClientsKeepThePace(t *testing.T) {
	testkit.Long(t)
	const perSecond = 5
	inWorkingModes(t, "300/min algorithm=leaky-bucket", func(r *nodetest.Rig, nodes []*stint.Node, l stint.Limit) {
		var mu sync.Mutex
		var served []time.Time
		var handlers []http.Handler
		for _, node := range nodes {
			limit, err := httplimit.New(node, httplimit.Options{Rules: []httplimit.Rule{{Limit: l}}})
			if err != nil {
				r.Fatal(err)
			}
			handlers = append(handlers, limit(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
				mu.Lock()
				defer mu.Unlock()
				served = append(served, time.Now())
			})))
		}
		var clients sync.WaitGroup
		random := rand.New(rand.NewPCG(1, 2)) // pinned: with other clients, fewer may stay to be served
		for range 500 {
			handler := handlers[random.IntN(len(handlers))]
			ctx, cancel := context.WithCancel(context.Background())
			time.AfterFunc(time.Duration(1e9+random.Int64N(4e9)), cancel)
			clients.Go(func() {
				handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "GET", "/", nil))
			})
			time.Sleep(40 * time.Millisecond)
		}
		clients.Wait()
		slices.SortFunc(served, time.Time.Compare)
		most := 0
		for i, at := range served {
			end, _ := slices.BinarySearchFunc(served, at.Add(950*time.Millisecond), time.Time.Compare)
			most = max(most, end-i)
		}
		bound, least := perSecond, 20*perSecond
		// A burst of 300 is shared by default. Takes within the replication lag can then get the same place, also if no client leaves.
		if l.Mode == stint.Shared || l.Mode == stint.Auto {
			bound += len(nodes) - 1
		}
		if most > bound || len(served) < least {
			r.Errorf("served %d in one second and %d in all, want at most %d and at least %d", most, len(served), bound, least)
		}
	})
}

func TestLeakyBucketWaitersNoticeChanges(t *testing.T) {
	testkit.Long(t)
	faster := stint.PerSecond(10).WithAlgorithm(stint.LeakyBucket)
	for name, change := range map[string]func(context.Context, *stint.Node, stint.Limit) error{
		"reset": func(ctx context.Context, n *stint.Node, l stint.Limit) error {
			_, err := n.Limiter(l).Reset(ctx, "ann")
			return err
		},
		"override": func(ctx context.Context, n *stint.Node, l stint.Limit) error {
			return n.Limiter(l).SetOverride(ctx, "ann", faster, time.Time{})
		},
		"unlimited": func(ctx context.Context, n *stint.Node, l stint.Limit) error {
			return n.Limiter(l).SetOverride(ctx, "ann", stint.Unlimited(), time.Time{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorkingModes(t, "10/10h algorithm=leaky-bucket", func(r *nodetest.Rig, nodes []*stint.Node, l stint.Limit) {
				node := nodes[0]
				ctx, cancel := context.WithCancel(context.Background())
				defer cancel()
				if err := node.Wait(ctx, "ann", l, 1); err != nil {
					r.Fatal(err)
				}
				done := make(chan error)
				go func() { done <- node.Wait(ctx, "ann", l, 1) }()
				time.Sleep(5500 * time.Millisecond)
				if err := change(ctx, node, l); err != nil {
					r.Error(err)
				}
				time.AfterFunc(1500*time.Millisecond, cancel)
				if err := <-done; err != nil {
					r.Errorf("the waiter still waits: %v", err)
				}
			})
		})
	}
}
