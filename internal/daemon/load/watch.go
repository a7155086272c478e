package load

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/stint-go/stint/internal/api"
)

// watchEvery is how often the servers' replication lag is polled.
const watchEvery = 500 * time.Millisecond

// daemons has a client for each address.
type daemons map[string]api.Client

// watcher polls the servers' view of the cluster and keeps the worst values.
type watcher struct {
	client daemons
	addrs  []string

	mu    sync.Mutex
	lag   time.Duration
	gap   time.Duration
	skew  time.Duration
	nodes int  // fewest seen; 0 before the first response
	apart bool // some member was not alive, or some server did not respond
}

// watch samples until the context ends, and once more then.
func (w *watcher) watch(ctx context.Context) {
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	for {
		w.sample()
		select {
		case <-tick.C:
		case <-ctx.Done():
			w.sample()
			return
		}
	}
}

func (w *watcher) sample() {
	var all sync.WaitGroup
	for _, addr := range w.addrs {
		all.Go(func() { w.ask(addr) })
	}
	all.Wait()
}

func (w *watcher) ask(addr string) {
	var members api.MembersResponse
	var stats api.Stats
	err := w.client.get(addr, "/v1/members", &members)
	if err == nil {
		err = w.client.get(addr, "/v1/stats", &stats)
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.apart = true
		return
	}
	for _, m := range members.Members {
		if m.Self {
			continue
		}
		w.apart = w.apart || m.State != "alive"
		w.lag = max(w.lag, time.Duration(m.LagMax*float64(time.Millisecond)))
	}
	w.gap = max(w.gap, time.Duration(stats.Gap*float64(time.Millisecond)))
	w.skew = max(w.skew, time.Duration(math.Abs(stats.Skew)*float64(time.Millisecond)))
	if w.nodes == 0 || stats.Nodes < w.nodes {
		w.nodes = stats.Nodes
	}
}

// get decodes the response of the daemon at addr into the value that into points to.
func (c daemons) get(addr, path string, into any) error {
	_, err := c[addr].Get(context.Background(), path, into)
	return err
}
