package main

import (
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

// A cluster is some nodes and their backend, in virtual time.
type cluster struct {
	*nodetest.Rig
	mode  stint.Mode
	redis strict.Client // nil in owner mode
	nodes []*stint.Node

	mu       sync.Mutex
	replicas []*replica
	requests int
	calls    []time.Time // of the backend
}

type replica struct {
	http.Handler
	open sync.WaitGroup // its requests
}

func inMode(t *testing.T, mode stint.Mode, test func(*cluster)) { onNodes(t, 3, mode, test) }

func onNodes(t *testing.T, nodes int, mode stint.Mode, test func(*cluster)) {
	c := &cluster{mode: mode}
	if mode == stint.Strict {
		c.redis = redistest.Start(t).VirtualClient()
	}
	nodetest.Run(t, func(r *nodetest.Rig) {
		c.Rig = r
		for range nodes {
			c.nodes = append(c.nodes, c.startNode())
		}
		r.AwaitCluster(c.nodes...)
		test(c)
	})
}

func inBothModes(t *testing.T, test func(*cluster)) {
	testkit.Long(t)
	t.Run("owner", func(t *testing.T) { inMode(t, stint.Owner, test) })
	t.Run("strict", func(t *testing.T) { inMode(t, stint.Strict, test) })
}

func (c *cluster) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *cluster) startNode() *stint.Node {
	i := len(c.Nodes)
	cfg := c.Config(i)
	if i > 0 {
		cfg.Join = []string{nodetest.Addr(i - 1)}
	}
	if c.redis != nil {
		store, err := strict.New(c.redis, nil)
		c.must(err)
		cfg.Strict = store
		cfg.StrictTimeout = 500 * time.Millisecond
	}
	node := c.Open(cfg)
	c.must(node.Ready(c.Context()))
	return node
}

// limiter returns a limiter on each node in turn.
func (c *cluster) limiter(i int, limit stint.Limit) *stint.Limiter {
	return c.nodes[i%len(c.nodes)].Limiter(limit)
}

// mount returns a load balancer whose replicas run api behind middlewares, outermost first.
func (c *cluster) mount(api http.HandlerFunc, middlewares ...httplimit.Options) http.Handler {
	var replicas []http.Handler
	for _, node := range c.nodes {
		var handler http.Handler = api
		for _, options := range slices.Backward(middlewares) {
			handler = httplimit.Must(node, options)(handler)
		}
		replicas = append(replicas, handler)
	}
	return balance(replicas)
}

// rules returns the page's rules in the cluster's mode.
func (c *cluster) rules() []httplimit.Rule {
	rules := fairRules(tenantKey)
	for i := range rules {
		rules[i].Limit = rules[i].Limit.WithMode(c.mode)
	}
	return rules
}

func (c *cluster) newReplica(node *stint.Node, rules []httplimit.Rule) *replica {
	limited := httplimit.Must(node, httplimit.Options{Rules: rules})
	return &replica{Handler: limited(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { c.call() }))}
}

func (c *cluster) serve(rules []httplimit.Rule) {
	for _, node := range c.nodes {
		c.replicas = append(c.replicas, c.newReplica(node, rules))
	}
}

// ServeHTTP is a load balancer whose replicas a deploy can replace.
func (c *cluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	c.requests++
	next := c.replicas[c.requests%len(c.replicas)]
	next.open.Add(1)
	c.mu.Unlock()
	defer next.open.Done()
	next.ServeHTTP(w, r)
}

// sendThroughDeploy replaces every replica, one at a time, while it measures the load.
func (c *cluster) sendThroughDeploy(l load) (results []result) {
	c.serve(c.rules())
	var sending sync.WaitGroup
	sending.Go(func() { results = l.send(c) })
	defer sending.Wait()
	time.Sleep(l.warmUp)
	start := time.Now()
	for i, oldNode := range c.nodes {
		c.nodes[i] = c.startNode()
		old, next := c.replicas[i], c.newReplica(c.nodes[i], c.rules())
		c.mu.Lock()
		c.replicas[i] = next
		c.mu.Unlock()
		old.open.Wait()
		oldNode.Stop()
	}
	c.within("seconds of the deploy", time.Since(start).Seconds(), 0, l.measure.Seconds())
	sending.Wait()
	c.checkBackend()
	return results
}

func (c *cluster) record() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls = append(c.calls, time.Now())
}

func (c *cluster) call() {
	c.record()
	time.Sleep(callDuration)
}

// checkBackend checks that the backend was never overloaded.
func (c *cluster) checkBackend() {
	c.Helper()
	c.within("calls in the backend's busiest second", float64(c.busiestSecond()), 0, 210)
}

func (c *cluster) busiestSecond() (calls int) {
	first := 0
	for last, at := range c.calls {
		for at.Sub(c.calls[first]) >= time.Second {
			first++
		}
		calls = max(calls, last-first+1)
	}
	return calls
}

func (c *cluster) within(what string, got, least, most float64) {
	c.Helper()
	if got >= least && got <= most {
		c.Logf("%s: %.4g", what, got)
	} else {
		c.Errorf("%s: got %.4g, want %v to %v", what, got, least, most)
	}
}
