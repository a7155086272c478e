package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/stint-go/stint"
)

const (
	// DrainTimeout is how long shutdown waits for requests in flight.
	DrainTimeout = 10 * time.Second
	// LeaveTimeout is how long shutdown waits for the node to leave the cluster gracefully, in
	// addition to what remains of DrainTimeout.
	LeaveTimeout = 5 * time.Second

	// flushTimeout is how long clients get to read their responses once every decision is made.
	flushTimeout = 2 * time.Second
)

// shutdown makes /readyz fail and keeps serving for linger, so that load balancers can route
// requests elsewhere. It then stops deciding and leaves the cluster. The listener stays open until
// the end, so that clients get a 503 instead of a refused connection. Waiting takes are also served
// during linger, because a balancer could still send their retries back here.
func (s *instance) shutdown(linger time.Duration) (err error) {
	s.daemon.Drain()
	s.gate.leaving.Store(true)
	if s.Frontend != nil {
		s.Frontend.Drain()
	}
	time.Sleep(linger)
	if s.Frontend != nil {
		ctx, cancel := context.WithTimeout(context.Background(), flushTimeout)
		defer cancel()
		s.Frontend.Stop(ctx)
	}
	s.daemon.EndWaits()
	deadline := time.Now().Add(DrainTimeout + LeaveTimeout)
	if !s.gate.close(DrainTimeout) {
		err = fmt.Errorf("requests still in flight after %v", DrainTimeout)
	}
	return errors.Join(err, leaveCluster(s.node, time.Until(deadline)), closeHTTP(s.http))
}

// closeHTTP closes the server. Connections that are still busy after flushTimeout belong to stalled
// clients, so closing them is not an error.
func closeHTTP(server *http.Server) error {
	ctx, cancel := context.WithTimeout(context.Background(), flushTimeout)
	defer cancel()
	if err := server.Shutdown(ctx); !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	server.ErrorLog.Print("closing the connections of stalled clients")
	return server.Close()
}

func leaveCluster(node *stint.Node, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if err := node.Close(ctx); err != nil {
		return fmt.Errorf("leaving the cluster: %w", err)
	}
	return nil
}
