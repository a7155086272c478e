package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/bench/internal/process"
	"github.com/stint-go/stint/bench/internal/result"
)

// converge notes how long it takes from a take at one node until all others know of it.
func converge(ctx context.Context, log *result.Log, scenario, peer string, c cluster, nodes int, l *stint.Limit, key string) {
	start := time.Now()
	if _, err := c.take(ctx, 0, l, key); err != nil {
		log.Fail(scenario, peer, err)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, process.Patience)
	defer cancel()
	errs := make([]error, nodes)
	var all sync.WaitGroup
	for node := 1; node < nodes; node++ {
		all.Go(func() { errs[node] = know(ctx, c, node, l, key) })
	}
	all.Wait()
	took := time.Since(start)
	if err := errors.Join(errs...); err != nil {
		log.Fail(scenario, peer, err)
		return
	}
	log.Note(scenario, peer, "convergence", "ms", took.Seconds()*1e3)
}

// know returns when a node knows that not all is left of a key.
func know(ctx context.Context, c cluster, node int, l *stint.Limit, key string) error {
	for {
		left, err := c.left(ctx, node, l, key)
		if err == nil && left < l.Events {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("node %d has not received the update after %v", node, process.Patience)
		case <-time.After(200 * time.Microsecond):
		}
	}
}
