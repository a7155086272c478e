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
	err := getJSON(w.client, addr, "/v1/members", &members)
	if err == nil {
		err = getJSON(w.client, addr, "/v1/stats", &stats)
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

// limits returns the limits that a server has, name to text.
func limits(c daemons, addr string) (map[string]string, error) {
	var body api.LimitsResponse
	if err := getJSON(c, addr, "/v1/limits", &body); err != nil {
		return nil, err
	}
	all := make(map[string]string)
	for _, l := range body.Limits {
		all[l.Name] = l.Limit
	}
	return all, nil
}

// used reports whether a key has any usage on a server.
func used(c daemons, addr, limit, key string) (bool, error) {
	var peek api.Decision
	err := getJSON(c, addr, api.PeekPath(limit, key), &peek)
	return peek.ResetAfter > 0, err
}

func getJSON(c daemons, addr, path string, into any) error {
	_, err := c[addr].Get(context.Background(), path, into)
	return err
}
