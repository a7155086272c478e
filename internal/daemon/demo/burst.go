package demo

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-go/stint"
)

// compareBursts sends a full burst to every node at once, in mode shared and in mode owner.
func (d *demo) compareBursts(out io.Writer) {
	login := stint.Limit{Events: 5, Per: 15 * time.Minute}
	fmt.Fprintf(out, "\nSimultaneous burst: %d requests to each node against a limit of %s:\n\n", login.Events, login)
	for _, mode := range []stint.Mode{stint.Shared, stint.Owner} {
		allowed := d.burst(login.WithMode(mode).WithName("login-" + mode.String()))
		fmt.Fprintf(out, "   mode=%-6s   allowed %d of %d\n", mode, allowed, login.Events*int64(len(d.nodes)))
	}
}

// burst makes limit.Events takes at every node and returns how many were allowed.
func (d *demo) burst(limit stint.Limit) int64 {
	var allowed atomic.Int64
	var callers sync.WaitGroup
	start := make(chan struct{})
	for _, n := range d.nodes {
		l := n.node.Limiter(limit)
		callers.Go(func() {
			<-start
			for range limit.Events {
				if l.Allow(demoKey).OK {
					allowed.Add(1)
				}
			}
		})
	}
	close(start)
	callers.Wait()
	return allowed.Load()
}
