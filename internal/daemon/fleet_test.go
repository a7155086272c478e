package daemon

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/client"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// tier is three daemons behind a load balancer that, like a Kubernetes Service, assigns each
// new connection to a ready daemon.
type tier struct {
	*nodetest.Rig
	limit    stint.Limit
	nodes    [3]*stint.Node
	ready    [3]atomic.Bool
	requests [3]atomic.Int64
	dials    atomic.Int64
	clients  []*client.Client
}

func (r *tier) start(i int) {
	node := r.Open(r.Config(i))
	if err := node.SetLimit(r.limit); err != nil {
		r.Fatal(err)
	}
	ln, err := r.Net.Host(nodetest.IP(i)).Listen(":8080")
	if err != nil {
		r.Fatal(err)
	}
	server := New(node, slog.New(slog.DiscardHandler)).Server()
	handler := server.Handler
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		r.requests[i].Add(1)
		handler.ServeHTTP(w, req)
	})
	go server.Serve(ln)
	r.Cleanup(func() { server.Close() })
	if err := node.Ready(r.Context()); err != nil {
		r.Fatal(err)
	}
	r.nodes[i] = node
	r.ready[i].Store(true)
}

func (r *tier) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	for {
		if i := int(r.dials.Add(1)) % len(r.nodes); r.ready[i].Load() {
			return r.Net.Host("10.0.1.1").Dial(ctx, nodetest.IP(i)+":8080")
		}
	}
}

// round has each client take one event, within one second.
func (r *tier) round() (allowed, failed int64) {
	for i := range r.requests {
		r.requests[i].Store(0)
	}
	var ok, errs atomic.Int64
	var wg sync.WaitGroup
	for _, c := range r.clients {
		time.Sleep(time.Second / time.Duration(len(r.clients)))
		wg.Go(func() {
			if d, err := c.Take(r.Context(), "ann", r.limit, 1); err != nil {
				errs.Add(1)
			} else if d.OK {
				ok.Add(1)
			}
		})
	}
	wg.Wait()
	return ok.Load(), errs.Load()
}

// balancedRound is a round in which no take may fail and the given daemons must share the load.
func (r *tier) balancedRound(when string, daemons ...int) (allowed int64) {
	r.Helper()
	allowed, failed := r.round()
	if failed != 0 {
		r.Errorf("%s: %d takes failed", when, failed)
	}
	for _, i := range daemons {
		if got, share := r.requests[i].Load(), int64(len(r.clients)/len(daemons)); got < share*8/10 {
			r.Errorf("%s: daemon %d served %d requests, want about %d", when, i, got, share)
		}
	}
	return allowed
}

// 300 clients share one limit through three daemons, while one of those crashes and restarts.
func TestFleetBehindThreeDaemons(t *testing.T) {
	testkit.Long(t)
	const clients, burst = 300, 1600
	// In shared mode, the other daemons can each allow a take while the last ones replicate.
	for mode, overshoot := range map[stint.Mode]int64{stint.Shared: 2, stint.Owner: 0} {
		t.Run(mode.String(), func(t *testing.T) {
			nodetest.Run(t, func(rig *nodetest.Rig) {
				r := &tier{Rig: rig, limit: nodetest.NoRefill(burst).WithMode(mode)}
				for i := range r.nodes {
					r.start(i)
				}
				r.AwaitCluster(r.nodes[:]...)
				for range clients {
					c, err := client.New(client.Config{URL: "http://stint:8080", HTTP: &http.Client{Transport: &http.Transport{DialContext: r.dial}}})
					if err != nil {
						r.Fatal(err)
					}
					defer c.Close()
					r.clients = append(r.clients, c)
				}
				total := r.balancedRound("at the start", 0, 1, 2)

				r.Sync() // a crash loses unreplicated usage
				r.Kill(2, r.nodes[2])
				allowed, failed := r.round()
				if total += allowed; failed == 0 || failed > clients/3 {
					r.Errorf("%d takes failed before the load balancer noticed the crash, want 1 to %d", failed, clients/3)
				}
				r.ready[2].Store(false)
				total += r.balancedRound("after the crash", 0, 1)

				r.start(2)
				time.Sleep(23 * time.Second) // the longest interval between reconnections
				r.AwaitCluster(r.nodes[:]...)
				total += r.balancedRound("on the old connections", 0, 1)
				dials := r.dials.Load()
				for range 3 {
					total += r.balancedRound("after the restart", 0, 1, 2)
				}
				if got := r.dials.Load() - dials; got != clients {
					r.Errorf("%d clients reconnected %d times, want once each", clients, got)
				}
				if total < burst || total > burst+overshoot {
					r.Errorf("allowed %d events, want %d to %d", total, burst, burst+overshoot)
				}
			})
		})
	}
}
