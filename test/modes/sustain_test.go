package modes_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

// Evenly spaced requests go to three nodes in turn. Under the limit all are allowed, and above it
// the limit is.
func TestSmallLimitsAreSustained(t *testing.T) {
	testkit.Long(t)
	periods := testkit.Size(3, 8, 100)
	for _, mode := range []struct {
		name, options string
		gossip        bool
	}{
		{"local", "mode=local", true},
		{"shared", "mode=shared", true},
		{"owner", "mode=owner", true},
		{"strict", "mode=strict", true},
		{"near", "mode=strict near=0.8", true},
		{"leases", "mode=strict near=0.99", false},
		{"fallback", "mode=strict on_failure=peers", true},
	} {
		t.Run(mode.name, func(t *testing.T) {
			limits := []int{1, 2, 3, 4, 5, 6, 7, 8, 9, 10}
			if testkit.Size(mode.name == "leases", true, true) {
				limits = append(limits, 50) // large enough to get leases
			}
			var client strict.Client = failingClient{}
			if strings.Contains(mode.options, "strict") && mode.name != "fallback" {
				client = redistest.Start(t).VirtualClient()
			}
			nodetest.Run(t, func(r *nodetest.Rig) {
				nodes := threeWithStore(r, client, mode.gossip)
				if mode.name == "local" { // each node has a limit of its own
					nodes = nodes[:1]
				}
				var callers sync.WaitGroup
				for _, algorithm := range []string{"token-bucket", "leaky-bucket", "fixed-window", "sliding-window", "sliding-log"} {
					for _, events := range limits {
						l, err := stint.ParseLimit(fmt.Sprintf("%d/2s algorithm=%s %s", events, algorithm, mode.options))
						if err != nil {
							r.Fatal(err)
						}
						callers.Go(func() { checkUnderLimit(r, nodes, l, periods) })
						callers.Go(func() { checkOverload(r, nodes, l, periods) })
					}
				}
				callers.Wait()
			})
		})
	}
}

func threeWithStore(r *nodetest.Rig, client strict.Client, gossip bool) (nodes []*stint.Node) {
	for i := range 3 {
		store, err := strict.New(client, nil)
		if err != nil {
			r.Fatal(err)
		}
		cfg := stint.Config{MaxKeys: nodetest.MaxKeys}
		if gossip {
			cfg = r.Config(i)
		}
		cfg.Strict = store
		nodes = append(nodes, r.Open(cfg))
	}
	if gossip {
		r.AwaitCluster(nodes...)
	}
	return nodes
}

func checkUnderLimit(r *nodetest.Rig, nodes []*stint.Node, l stint.Limit, periods int) {
	gap := l.Per * 10 / time.Duration(9*l.Events)
	if i := slices.Index(sendEvenly(nodes, "under", l, gap, periods*int(l.Events)), false); i >= 0 {
		r.Errorf("%s: denied request %d at 90%% of the limit", l, i)
	}
}

func checkOverload(r *nodetest.Rig, nodes []*stint.Node, l stint.Limit, periods int) {
	// A full bucket of one, or a log, loses the time until the next request. The extra milliseconds
	// keep that request from arriving just before a replicated event expires.
	perPeriod := 2 * int(l.Events)
	gap := (l.Per + 5*time.Millisecond) / time.Duration(perPeriod)
	allowed := 0
	for _, ok := range sendEvenly(nodes, "over", l, gap, (2+periods)*perPeriod)[2*perPeriod:] { // after the burst
		if ok {
			allowed++
		}
	}
	if want := periods * int(l.Events); allowed < want || allowed > want+1+want/100 {
		r.Errorf("%s: allowed %d in %d periods of overload, want %d", l, allowed, periods, want)
	}
}

// sendEvenly makes n requests, and reports which were allowed.
func sendEvenly(nodes []*stint.Node, key string, l stint.Limit, gap time.Duration, n int) (allowed []bool) {
	for _, node := range nodes {
		node.Limiter(l)
	}
	start := time.Now().Truncate(l.Per).Add(l.Per + 30*time.Millisecond)
	for i := range n {
		time.Sleep(time.Until(start.Add(time.Duration(i) * gap)))
		allowed = append(allowed, nodes[i%len(nodes)].Allow(key, l).OK)
	}
	return allowed
}
