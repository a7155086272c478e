package server

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/client"
	"github.com/stint-go/stint/internal/daemon"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

var (
	jobs  = stint.PerSecond(2).WithName("jobs").WithMode(stint.Owner)
	calls = stint.PerDay(100_000).WithName("calls")
)

// A backend is a server and its listener, which uses pipes so that connections run in virtual time.
type backend struct {
	*instance
	conns  chan net.Conn
	closed chan struct{}
}

func (b *backend) Accept() (net.Conn, error) {
	select {
	case conn := <-b.conns:
		return conn, nil
	case <-b.closed:
		return nil, net.ErrClosed
	}
}
func (b *backend) Close() error   { close(b.closed); return nil }
func (b *backend) Addr() net.Addr { return &net.TCPAddr{} }

func startBackend(r *nodetest.Rig, node *stint.Node) *backend {
	cfg := Config{Logger: slog.New(slog.DiscardHandler)}
	s := &instance{Config: cfg, node: node, daemon: daemon.New(node, cfg.Logger), tokens: newTokenStore(cfg.Access)}
	b := &backend{s, make(chan net.Conn), make(chan struct{})}
	if err := errors.Join(node.SetLimit(jobs), node.SetLimit(calls), s.start(b)); err != nil {
		r.Fatal(err)
	}
	r.Cleanup(func() { s.http.Close() })
	return b
}

// A balancer sends each new connection to its current backend, and leaves open connections where they are.
type balancer struct{ atomic.Pointer[backend] }

func (l *balancer) dial(context.Context, string, string) (net.Conn, error) {
	b := l.Load()
	here, there := net.Pipe()
	select {
	case b.conns <- there:
		return here, nil
	case <-b.closed:
		return nil, errors.New("connection refused")
	}
}

func connect(r *nodetest.Rig, first *backend, policy client.Failure) (*client.Client, *balancer) {
	l := new(balancer)
	l.Store(first)
	c, err := client.New(client.Config{URL: "http://localhost", Failure: policy, HTTP: &http.Client{Transport: &http.Transport{DialContext: l.dial}}})
	if err != nil {
		r.Fatal(err)
	}
	r.Cleanup(c.Close)
	return c, l
}

func TestGracefulStopIsNoOutage(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes := r.Cluster(2)
		leaving, staying := startBackend(r, nodes[0]), startBackend(r, nodes[1])
		c, balancer := connect(r, leaving, client.FailError)
		var callers sync.WaitGroup
		for range 20 {
			callers.Go(func() {
				if err := c.Wait(r.Context(), "ann", jobs, 1); err != nil {
					r.Errorf("Wait: %v", err)
				}
			})
		}
		callers.Go(func() {
			for range 100 {
				if _, err := c.Take(r.Context(), "ann", calls, 1); err != nil {
					r.Errorf("Take: %v", err)
				}
				time.Sleep(97 * time.Millisecond)
			}
		})
		time.Sleep(time.Second)
		time.AfterFunc(3*time.Second, func() { balancer.Store(staying) })
		if err := leaving.shutdown(5 * time.Second); err != nil {
			r.Error(err)
		}
		callers.Wait()
	})
}

// Clients that never retry, such as those of earlier releases, must have moved before the daemon stops deciding.
func TestConnectionsMoveWhileLingering(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		leaving, staying := startBackend(r, r.Standalone()), startBackend(r, r.Standalone())
		c, balancer := connect(r, leaving, client.FailError)
		c.Take(r.Context(), "ann", calls, 1)
		balancer.Store(staying)
		var stopping sync.WaitGroup
		defer stopping.Wait()
		stopping.Go(func() { leaving.shutdown(time.Second) })
		for range 3 {
			time.Sleep(time.Millisecond)
			c.Take(r.Context(), "ann", calls, 1)
		}
		r.CheckRemaining(100_000-2, "ann", calls, staying.node)
	})
}

func TestClosedGateSendsClientsElsewhere(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		leaving, staying := startBackend(r, r.Standalone()), startBackend(r, r.Standalone())
		c, balancer := connect(r, leaving, client.FailError)
		c.Take(r.Context(), "ann", calls, 1)
		balancer.Store(staying)
		leaving.gate.close(time.Second)
		if _, err := c.Take(r.Context(), "ann", calls, 1); err != nil {
			r.Error(err)
		}
		r.CheckRemaining(100_000-1, "ann", calls, leaving.node, staying.node)
	})
}

func TestLastDaemonLeavesWaitersToTheFailurePolicy(t *testing.T) {
	for policy, want := range map[client.Failure]error{client.FailOpen: nil, client.FailError: client.ErrUnavailable} {
		nodetest.Run(t, func(r *nodetest.Rig) {
			only := startBackend(r, r.Standalone())
			only.node.AllowN("ann", calls, 100_000)
			c, _ := connect(r, only, policy)
			var stopping sync.WaitGroup
			defer stopping.Wait()
			stopping.Go(func() { only.shutdown(time.Second) })
			start := time.Now()
			if err := c.Wait(r.Context(), "ann", calls, 100); !errors.Is(err, want) || time.Since(start) != time.Second {
				r.Errorf("%q: got %v after %v, want %v after 1s", policy, err, time.Since(start), want)
			}
		})
	}
}
