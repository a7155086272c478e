package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/daemon"
)

// How long a stopping daemon waits for answers under way, and for its goodbye.
const (
	drainWait   = 10 * time.Second
	goodbyeWait = 5 * time.Second
)

// flushWait is how long clients get to read their responses once every decision is made.
const flushWait = 2 * time.Second

// stopping is a daemon that goes away.
type stopping struct {
	daemon *daemon.Daemon
	server *http.Server
	gate   *gate
	front  frontend // may be nil
	node   *stint.Node
	linger time.Duration
}

// stop has readyz say no, goes on deciding for linger, so that whoever watches readyz has
// time to send its requests elsewhere, then decides no more and says goodbye. It listens
// until all that is done: who asks is answered 503, and not refused a connection.
func (s *stopping) stop() (err error) {
	s.daemon.Drain()
	if s.front != nil {
		s.front.Drain()
	}
	<-time.After(s.linger)
	if s.front != nil {
		ctx, cancel := context.WithTimeout(context.Background(), flushWait)
		defer cancel()
		s.front.Stop(ctx)
	}
	if !s.gate.shut(drainWait) {
		err = fmt.Errorf("requests still in flight after %v", drainWait)
	}
	return errors.Join(err, goodbye(s.node), shutdown(s.server))
}

// shutdown closes the server. Connections that are still busy after flushWait belong to stalled
// clients, so closing them is not an error.
func shutdown(server *http.Server) error {
	ctx, cancel := context.WithTimeout(context.Background(), flushWait)
	defer cancel()
	if err := server.Shutdown(ctx); !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	server.ErrorLog.Print("closing the connections of stalled clients")
	return server.Close()
}

func goodbye(node *stint.Node) error {
	ctx, cancel := context.WithTimeout(context.Background(), goodbyeWait)
	defer cancel()
	if err := node.Close(ctx); err != nil {
		return fmt.Errorf("leaving the cluster: %w", err)
	}
	return nil
}
