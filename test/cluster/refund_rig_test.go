package cluster_test

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/engine/replica"
	"github.com/stint-go/stint/internal/engine/table"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// The nodes of a refundRig.
const (
	nodeA = iota
	nodeB
	nodeC
	nodeD
	nodeE
)

// refundRig runs up to five nodes with one limit, and reads their tables.
type refundRig struct {
	*nodetest.Rig
	limit     stint.Limit
	configure func(i int, cfg *stint.Config)
	running   map[int]*refundNode
	hasFiles  bool
}

type refundNode struct {
	*stint.Node
	table  replica.Table
	opened time.Time
}

// eachRefundRig runs f for a monthly quota of 1000 under each algorithm and each of the modes.
func eachRefundRig(t *testing.T, modes []string, f func(r *refundRig)) {
	for _, algorithm := range testkit.Sample(t, 1, 2, []string{"token-bucket", "fixed-window", "sliding-window", "sliding-log"}) {
		for _, mode := range testkit.Sample(t, 1, 2, modes) {
			t.Run(algorithm+"/"+mode, func(t *testing.T) {
				withRefundRig(t, "1000/720h algorithm="+algorithm+" mode="+mode, f)
			})
		}
	}
}

var (
	sharedOnly     = []string{"shared"}
	sharedAndOwner = []string{"shared", "owner"}
)

func withRefundRig(t *testing.T, limit string, f func(r *refundRig)) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		for i := range nodeE + 1 { // a partition covers only the hosts that exist
			r.Net.Host(nodetest.IP(i))
		}
		f(&refundRig{Rig: r, limit: quota(r, limit), running: map[int]*refundNode{}})
	})
}

func (r *refundRig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

// useFiles gives each node a state file.
func (r *refundRig) useFiles() {
	dir := r.TempDir()
	r.hasFiles = true
	r.configure = func(i int, cfg *stint.Config) { cfg.StateFile = filepath.Join(dir, fmt.Sprint(i)) }
}

// open opens node i with the given nodes as seeds.
func (r *refundRig) open(i int, seeds ...int) {
	n, cfg := &refundNode{opened: time.Now()}, r.Config(i)
	cfg.Join = nil
	for _, seed := range seeds {
		cfg.Join = append(cfg.Join, nodetest.Addr(seed))
	}
	cfg.Transport = configuredTransport{cfg.Transport, func(e *replica.Config) { n.table = e.Table }}
	if r.configure != nil {
		r.configure(i, &cfg)
	}
	n.Node = r.Open(cfg)
	r.must(n.SetLimit(r.limit))
	r.running[i] = n
}

// start opens each node with the running ones as seeds, and waits until it is ready.
func (r *refundRig) start(nodes ...int) {
	for _, i := range nodes {
		r.open(i, slices.Sorted(maps.Keys(r.running))...)
		r.awaitReady(i)
	}
	time.Sleep(time.Second)
}

func (r *refundRig) awaitReady(i int) {
	r.Helper()
	r.must(r.running[i].Ready(r.Context()))
}

func (r *refundRig) stop(nodes ...int) {
	for _, i := range nodes {
		ctx, cancel := context.WithTimeout(r.Context(), 10*time.Second)
		r.must(r.running[i].Close(ctx))
		cancel()
		delete(r.running, i)
	}
}

// healExcept heals the network except for the given links. It resets their streams, which would
// otherwise deliver what they hold.
func (r *refundRig) healExcept(links ...[2]int) {
	for _, link := range links {
		r.Net.BreakStreams(nodetest.IP(link[0]), nodetest.IP(link[1]))
	}
	r.Net.Heal()
	for _, link := range links {
		r.Net.Cut(nodetest.IP(link[0]), nodetest.IP(link[1]))
		r.Net.Cut(nodetest.IP(link[1]), nodetest.IP(link[0]))
	}
}

func (r *refundRig) delay(from, to int, d time.Duration) {
	r.Net.SetFaultsBetween(nodetest.IP(from), nodetest.IP(to), memnet.Faults{Delay: d})
}

// awaitSession waits until two nodes have a session and have acknowledged each other's updates.
func (r *refundRig) awaitSession(i, j int) {
	r.Helper()
	delivered := func(from, to *refundNode) bool {
		return slices.ContainsFunc(from.Members(), func(m stint.Member) bool {
			return m.Name == to.Name() && m.State == "alive" && m.InSession && m.Backlog == 0 && m.Unacked == 0
		})
	}
	a, b := r.running[i], r.running[j]
	r.Eventually(time.Minute, a.Name()+" and "+b.Name()+" are in sync", func() bool { return delivered(a, b) && delivered(b, a) })
}

// take takes n events of each key at node i.
func (r *refundRig) take(i int, n int64, keys ...string) {
	r.Helper()
	for _, key := range keys {
		if d := r.running[i].AllowN(key, r.limit, n); !d.OK {
			r.Fatalf("node %d denied %d for %q: %+v", i, n, key, d)
		}
	}
}

// A refundKind is a way to refund a key that has used 900 events.
type refundKind struct {
	name   string
	amount int64
}

var refundKinds = []refundKind{{"reset", 900}, {"return all", 900}, {"return some", 600}}

// A refundGroup is a set of keys for each refundKind, with enough keys for all nodes to own some.
type refundGroup string

func (g refundGroup) of(kind refundKind) (keys []string) {
	for i := range 6 {
		keys = append(keys, fmt.Sprint(g, "/", kind.name, "/", i))
	}
	return keys
}

func (g refundGroup) keys() (keys []string) {
	for _, kind := range refundKinds {
		keys = append(keys, g.of(kind)...)
	}
	return keys
}

// refund refunds each key of g at node i, which must know of its 900 events.
func (r *refundRig) refund(i int, g refundGroup) {
	r.Helper()
	for _, kind := range refundKinds {
		for _, key := range g.of(kind) {
			if kind.name == "reset" {
				r.reset(i, kind.amount, key)
			} else {
				r.returnEvents(i, kind.amount, key)
			}
		}
	}
}

func (r *refundRig) reset(i int, want int64, key string) {
	r.Helper()
	if got, err := r.running[i].Reset(r.Context(), key, r.limit); got != want || err != nil {
		r.Fatalf("node %d: Reset(%q) = %d, %v, want %d", i, key, got, err, want)
	}
}

func (r *refundRig) returnEvents(i int, n int64, key string) {
	r.Helper()
	if got, err := r.running[i].Return(r.Context(), key, r.limit, n); got != n || err != nil {
		r.Fatalf("node %d: Return(%q, %d) = %d, %v", i, key, n, got, err)
	}
}

// counts returns the usage of a key in each node's table, because an owner would answer for all.
func (r *refundRig) counts(key string) (counts []int64) {
	for _, i := range slices.Sorted(maps.Keys(r.running)) {
		n := r.running[i]
		l := n.table.Lookup(table.ID(r.limit.Name))
		used, _ := n.table.Used(l, l.Hash(key), int64(time.Since(n.opened)))
		counts = append(counts, used)
	}
	return counts
}

// checkUsed checks that all nodes have the same count for each key, from least to most. It
// reports only the first key that fails.
func (r *refundRig) checkUsed(least, most int64, keys ...string) {
	r.Helper()
	for _, key := range keys {
		counts := r.counts(key)
		if low, high := slices.Min(counts), slices.Max(counts); low != high || low < least || high > most {
			r.Errorf("%q has used %v, want all equal, from %d to %d", key, counts, least, most)
			return
		}
	}
}

// checkRefunded checks that each key of g has what its refund left, plus least to most events.
func (r *refundRig) checkRefunded(g refundGroup, least, most int64) {
	r.Helper()
	for _, kind := range refundKinds {
		r.checkUsed(900-kind.amount+least, 900-kind.amount+most, g.of(kind)...)
	}
}

func (r *refundRig) listsLoss() bool {
	for _, n := range r.running {
		if slices.ContainsFunc(n.Problems(), func(p stint.Problem) bool { return p.Kind == stint.ProblemLoss }) {
			return true
		}
	}
	return false
}

// checkLossListed checks that a node lists a possible loss if a key has less than it used.
func (r *refundRig) checkLossListed(used int64, keys ...string) {
	r.Helper()
	for _, key := range keys {
		if count := r.counts(key)[0]; count < used && !r.listsLoss() {
			r.Errorf("%q has %d of its %d events, and no node lists a possible loss", key, count, used)
			return
		}
	}
}
