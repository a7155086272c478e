package modes_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/client"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/daemon"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/streamtest"
)

// A regional taker wraps a node, and puts "eu/" before each key. Its charges take 2 ms.
type regional struct{ node *stint.Node }

func (w regional) Unwrap() stint.Taker { return w.node }

func (w regional) Take(ctx context.Context, key string, l stint.Limit, n int64) (stint.Decision, error) {
	return w.node.Take(ctx, "eu/"+key, l, n)
}

func (w regional) Hold(ctx context.Context, key string, l stint.Limit, n int64, ttl time.Duration) (*stint.Hold, error) {
	return w.node.Hold(ctx, "eu/"+key, l, n, ttl)
}

func (w regional) Charge(ctx context.Context, key string, l stint.Limit, n int64) (stint.Decision, error) {
	time.Sleep(2 * time.Millisecond)
	return w.node.Charge(ctx, "eu/"+key, l, n)
}

func (w regional) Return(ctx context.Context, key string, l stint.Limit, n int64) (int64, error) {
	return w.node.Return(ctx, "eu/"+key, l, n)
}

// onOneNode runs test on a gateway whose two replicas are one standalone node.
func onOneNode(t *testing.T, test func(g *gateway)) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		node := r.Standalone()
		test(&gateway{Rig: r, first: node, second: node})
	})
}

// client returns the client of a daemon on the first replica.
func (g *gateway) client() *client.Client {
	server := distantServer{daemon.New(g.first, slog.New(slog.DiscardHandler)).Handler().ServeHTTP, time.Millisecond}
	c, err := client.New(client.Config{URL: "http://localhost", HTTP: &http.Client{Transport: server}})
	if err != nil {
		g.Fatal(err)
	}
	g.Cleanup(func() { c.Close() })
	return c
}

// The streams are a sample of those in package cost.
func TestCostsOfRandomStreams(t *testing.T) {
	play := func(g *gateway, taker stint.Taker, prefix string) {
		var streams sync.WaitGroup
		for _, l := range streamtest.Limits() {
			l = g.limit(l.Name, l.WithName("").String())
			for seed := range testkit.Seeds(g.T, testkit.Size(10, 60, 600)) {
				key := fmt.Sprint("key", seed)
				target := streamtest.Target{Limiter: g.first.Limiter(l), Key: prefix + key, SeesResets: taker == g.first}
				target.Serve = func(estimate int64, handler func(report func(int64))) {
					g.request(taker, key, func(ctx context.Context) {
						handler(func(total int64) { httplimit.SetCost(ctx, total) })
					}, estimated(l, estimate))
				}
				streams.Go(func() { streamtest.Play(g.T, seed, target) })
			}
		}
		streams.Wait()
	}
	t.Run("daemon", func(t *testing.T) { onOneNode(t, func(g *gateway) { play(g, g.client(), "") }) })
	t.Run("wrapper", func(t *testing.T) { onOneNode(t, func(g *gateway) { play(g, regional{g.first}, "eu/") }) })
	t.Run("cluster", func(t *testing.T) {
		testkit.Long(t)
		eachGateway(t, func(g *gateway) { play(g, g.first, "") })
	})
}

func TestCostsFallWhileNodeCloses(t *testing.T) {
	onOneNode(t, func(g *gateway) {
		l := g.limit("money", midMonth)
		var closing sync.WaitGroup
		g.request(regional{g.first}, "k", func(ctx context.Context) {
			httplimit.SetCost(ctx, 200)
			time.Sleep(11 * time.Second)
			httplimit.SetCost(ctx, 900)
			closing.Go(func() { g.first.Close(ctx) })
			time.Sleep(time.Millisecond) // the charge of 700 is in flight
			httplimit.SetCost(ctx, 400)
		}, estimated(l, 100))
		closing.Wait()
		g.expect("eu/k", l, 400, 0)
	})
}

func TestCostsWaivedUnderABucket(t *testing.T) {
	onOneNode(t, func(g *gateway) {
		l := g.limit("tokens", "1000000/day")
		g.stream("k", func(ctx context.Context) {
			for i := range int64(30) {
				httplimit.SetCost(ctx, 500*(i+1))
				time.Sleep(10*time.Second + time.Millisecond)
			}
			free(ctx)
		}, estimated(l, 200))
		g.expect("k", l, 0, 0)
	})
}

func TestCostsOfSpentBudgetThroughDaemon(t *testing.T) {
	onOneNode(t, func(g *gateway) {
		l, c := g.limit("money", midMonth), g.client()
		g.request(c, "k", func(context.Context) {
			g.charge("k", l, 950)
			if wait := g.request(c, "k", free, estimated(l, 50)); wait != 1 {
				g.Errorf("an estimate caused a Retry-After of %d", wait)
			}
			g.charge("k", l, 1)
			if wait := g.request(c, "k", free, estimated(l, 50)); wait < 86400 {
				g.Errorf("with a spent budget, Retry-After is %d", wait)
			}
		}, estimated(l, 100))
	})
}

func TestCostsDenialSaysWhatIsLeft(t *testing.T) {
	eachGateway(t, func(g *gateway) {
		l := g.limit("money", midMonth)
		limited := httplimit.Must(g.second, httplimit.Options{Rules: []httplimit.Rule{estimated(l, 615)}})(http.NotFoundHandler())
		for _, want := range []string{"costs 615, but the limit of 1000 per month has only 500 left", "is used up"} {
			g.charge("k", l, 500)
			time.Sleep(time.Minute) // a node caches a store's denial
			w := httptest.NewRecorder()
			limited.ServeHTTP(w, httptest.NewRequest("GET", "http://k", nil))
			if !strings.Contains(w.Body.String(), want+": try again on 2000-02-17") {
				g.Errorf("got %s, want %q", w.Body, want)
			}
		}
	})
}

func TestCostsWaivedAfterARenewal(t *testing.T) {
	for rate, before := range map[string]int64{"1000000/day": 500_000, "20000/5min algorithm=sliding-window": 0} {
		onOneNode(t, func(g *gateway) {
			l := g.limit("tokens", rate)
			g.charge("k", l, before)
			g.charge("without the stream", l, before)
			g.stream("k", func(ctx context.Context) {
				httplimit.SetCost(ctx, before/100)
				time.Sleep(575 * time.Second)
				free(ctx)
			}, estimated(l, 10_000))
			if got, want := g.usage(g.first, "k", l), g.usage(g.first, "without the stream", l); got != want {
				g.Errorf("%s: got %+v, want %+v", rate, got, want)
			}
		})
	}
}
