package nodetest

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
)

// rig is a network in a bubble, with nodes on it that end with the test.
type Rig struct {
	*testing.T
	Net   *memnet.Network
	Nodes []*stint.Node
}

// inBubble runs a test on a network with a delay of 1 ms. If anything of a node still
// runs after its Close, the bubble fails the test.
func Run(t *testing.T, f func(r *Rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r := &Rig{T: t, Net: memnet.New(7)}
		r.Net.SetFaults(memnet.Faults{Delay: time.Millisecond})
		defer func() {
			for _, n := range r.Nodes {
				n.Close(Canceled())
			}
		}()
		f(r)
	})
}

// gone is a context that has ended.
func Canceled() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

// ip is the address of the host of node i, from 0 on.
func IP(i int) string { return fmt.Sprintf("10.0.0.%d", i+1) }

func Addr(i int) string { return IP(i) + ":7946" }

// fewKeys keeps tables small, which makes opening and looking at many of them quick.
const MaxKeys = 10_000

// config is that of node i: it is called n0, n1, …, and joins the first.
func (r *Rig) Config(i int) stint.Config {
	cfg := stint.Config{Name: fmt.Sprintf("n%d", i), Bind: ":7946", Transport: r.Net.Host(IP(i)), MaxKeys: MaxKeys}
	if i > 0 {
		cfg.Join = []string{Addr(0)}
	}
	return cfg
}

func (r *Rig) Open(cfg stint.Config) *stint.Node {
	r.Helper()
	n, err := stint.Open(cfg)
	if err != nil {
		r.Fatal(err)
	}
	r.Nodes = append(r.Nodes, n)
	return n
}

// alone opens a node without a cluster.
func (r *Rig) Standalone() *stint.Node {
	r.Helper()
	return r.Open(stint.Config{MaxKeys: MaxKeys})
}

// cluster opens so many nodes and waits until each is in session with all others.
func (r *Rig) Cluster(size int) []*stint.Node {
	r.Helper()
	var nodes []*stint.Node
	for i := range size {
		nodes = append(nodes, r.Open(r.Config(i)))
	}
	r.AwaitCluster(nodes...)
	return nodes
}

// met waits until every one of the nodes sees just these alive, hears them and is heard.
func (r *Rig) AwaitCluster(nodes ...*stint.Node) {
	r.Helper()
	r.Eventually(20*time.Second, "all have met", func() bool {
		for _, n := range nodes {
			if n.Stats().Nodes != len(nodes) || n.Ready(Canceled()) != nil || !InSync(n) {
				return false
			}
		}
		return true
	})
	r.Sync()
}

// inStep reports whether n and every living peer hear each other, and all of n's news
// is acknowledged.
func InSync(n *stint.Node) bool {
	for _, m := range n.Members() {
		if !m.Self && m.State == "alive" && !(m.InSession && m.Backlog == 0 && m.Unacked == 0) {
			return false
		}
	}
	return true
}

// within waits, in the bubble's time, until the condition holds.
func (r *Rig) Eventually(limit time.Duration, what string, cond func() bool) {
	r.Helper()
	for start := time.Now(); !cond(); time.Sleep(5 * time.Millisecond) {
		if time.Since(start) > limit {
			for _, n := range r.Nodes {
				r.Log(Summary(n))
			}
			r.Fatalf("not within %v: %s", limit, what)
		}
	}
}

// summary is what a failed test says of a node.
func Summary(n *stint.Node) string {
	text := fmt.Sprintf("%s: ready %v;", n.Name(), n.Ready(Canceled()))
	for _, m := range n.Members() {
		text += fmt.Sprintf(" %s %s in session %v backlog %d unacked %d;", m.Name, m.State, m.InSession, m.Backlog, m.Unacked)
	}
	return text
}

// sync lets two sync intervals pass: what was spent before has arrived by then.
func (r *Rig) Sync() { time.Sleep(200*time.Millisecond + 10*time.Millisecond) }

// kill ends a node as kill -9 does.
func (r *Rig) Kill(i int, n *stint.Node) {
	r.Net.Host(IP(i)).Crash()
	n.Close(Canceled())
}

// admitted takes n events one by one and counts those that passed.
func CountAllowed(node *stint.Node, key string, l stint.Limit, n int) (passed int64) {
	for range n {
		if node.Allow(key, l).OK {
			passed++
		}
	}
	return passed
}

// checkRemaining fails unless each node sees so much left of a key.
func (r *Rig) CheckRemaining(want int64, key string, l stint.Limit, nodes ...*stint.Node) {
	r.Helper()
	for _, n := range nodes {
		if got := n.Peek(key, l).Remaining; got != want {
			r.Errorf("%s: %d remain of %q, want %d", n.Name(), got, key, want)
		}
	}
}

// metered is every algorithm that counts.
var Algorithms = []stint.Algorithm{
	stint.TokenBucket, stint.LeakyBucket, stint.FixedWindow, stint.SlidingWindow, stint.SlidingLog,
}

// each runs a test for 100/h of every algorithm.
func EachAlgorithm(t *testing.T, f func(r *Rig, l stint.Limit)) {
	for _, a := range Algorithms {
		t.Run(a.String(), func(t *testing.T) {
			Run(t, func(r *Rig) { f(r, stint.PerHour(100).WithAlgorithm(a).WithName("api")) })
		})
	}
}

// slow is a limit of which nothing comes back within a test: what is missing from its
// burst is, to the event, what was taken.
func NoRefill(burst int64) stint.Limit {
	return stint.Limit{Name: "slow", Events: 1, Per: 24 * time.Hour, Burst: burst}
}

// plenty is a limit that a benchmark does not reach.
var HighLimit = stint.Limit{Name: "plenty", Events: 1e9, Per: time.Second, Burst: 1e9}

// always takes one event of the same key.
func HotKey(l *stint.Limiter) func(n int) {
	return func(n int) {
		for range n {
			l.Allow("user:12345")
		}
	}
}

// live is how many keys are in use in BenchmarkMillionKeys.
const LiveKeys = 1_000_000
