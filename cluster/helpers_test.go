package cluster

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit"
)

// The incarnations with which tests first start the nodes a, b, c and d. Send, Redial and linkedTo identify a
// member by its incarnation.
const idA, idB, idC, idD = 1, 2, 3, 4

// testNetwork is an in-memory network, and the nodes that a test has opened on it. It embeds the test's
// testing.T.
type testNetwork struct {
	*testing.T
	net   *memnet.Network
	keys  [][]byte // the cluster keys of the nodes that start from now on
	nodes []*node
}

// node is a Cluster that records its events and frames.
type node struct {
	*Cluster
	host *memnet.Host
	ip   string
	log  *logBuffer

	mu          sync.Mutex
	events      []Event
	frames      []string      // "incarnation:bytes"
	blockFrames chan struct{} // if not nil, the Frame callback blocks until it is closed
}

// skipIfShort skips a slow test under go test -short.
func skipIfShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("slow test")
	}
}

// withNetwork runs f in virtual time on a new network, and then stops all its nodes.
func withNetwork(t *testing.T, f func(env *testNetwork)) {
	testkit.Bubble(t, func(t *testing.T) {
		env := &testNetwork{T: t, net: memnet.New(testkit.Seed(t))}
		defer func() {
			for _, n := range env.nodes {
				n.stop()
			}
		}()
		f(env)
	})
}

// start opens a node at ip, port 7946. Its seeds are IP addresses without a port.
func (env *testNetwork) start(name, ip string, incarnation uint64, seeds ...string) *node {
	env.Helper()
	n := &node{host: env.net.Host(ip), ip: ip, log: &logBuffer{}}
	cfg := Config{
		Name: name, Incarnation: incarnation, Label: "test",
		Bind: ":7946", Transport: n.host, Logger: n.log.logger(), Keys: env.keys,
		Frame: n.recordFrame, Change: n.recordEvent,
	}
	for _, s := range seeds {
		cfg.Join = append(cfg.Join, net.JoinHostPort(s, "7946"))
	}
	return env.open(n, cfg)
}

// startWithConfig opens a node at ip, which is also its name. cfg supplies settings such as seeds and a
// resolver.
func (env *testNetwork) startWithConfig(ip string, incarnation uint64, cfg Config) *node {
	n := &node{host: env.net.Host(ip), ip: ip, log: &logBuffer{}}
	cfg.Name, cfg.Incarnation, cfg.Label = ip, incarnation, "test"
	cfg.Transport, cfg.Logger, cfg.Change = n.host, n.log.logger(), n.recordEvent
	return env.open(n, cfg)
}

// open opens n's Cluster with cfg, and returns n. The node stops when the test ends.
func (env *testNetwork) open(n *node, cfg Config) *node {
	env.Helper()
	c, err := Open(cfg)
	if err != nil {
		env.Fatal(err)
	}
	n.Cluster = c
	env.nodes = append(env.nodes, n)
	return n
}

// clusterKey returns a different cluster key for each n.
func clusterKey(n byte) []byte { return bytes.Repeat([]byte{n}, KeySize) }

// rotationSteps returns the successive key lists that replace key 1 with key 2.
func rotationSteps() [][][]byte {
	return [][][]byte{
		{clusterKey(1), clusterKey(2)}, // accept the new key
		{clusterKey(2), clusterKey(1)}, // make it the primary key
		{clusterKey(2)},                // remove the old key
	}
}

// startThreeNodes starts nodes a, b and c at 10.0.0.1 to 10.0.0.3, with a as the seed. It waits until each
// has links to both others.
func (env *testNetwork) startThreeNodes() (a, b, c *node) {
	env.Helper()
	a = env.start("a", "10.0.0.1", idA)
	b = env.start("b", "10.0.0.2", idB, "10.0.0.1")
	c = env.start("c", "10.0.0.3", idC, "10.0.0.1")
	env.waitFor(5*time.Second, "three nodes are linked", func() bool {
		return a.linkedTo(idB, idC) && b.linkedTo(idA, idC) && c.linkedTo(idA, idB)
	})
	return a, b, c
}

// waitFor waits in virtual time until cond holds. After limit, it prints each node's events and log, and
// fails.
func (env *testNetwork) waitFor(limit time.Duration, what string, cond func() bool) {
	env.Helper()
	if !testkit.Poll(limit, func() bool { return testkit.WhenIdle(cond) }) {
		for _, n := range env.nodes {
			env.Logf("%s: %v\n%s", n.cfg.Name, n.eventLog(), n.log)
		}
		env.Fatalf("timed out after %v waiting until %s", limit, what)
	}
}

// kill ends a node as kill -9 does.
func (n *node) kill() {
	n.host.Crash()
	n.stop()
}

// stop unblocks the node's Frame callback, and closes the node without waiting for its peers.
func (n *node) stop() {
	n.mu.Lock()
	if n.blockFrames != nil {
		close(n.blockFrames)
		n.blockFrames = nil
	}
	n.mu.Unlock()
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	n.Close(ctx)
}

// recordEvent is the node's Config.Change callback.
func (n *node) recordEvent(e Event) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.events = append(n.events, e)
}

// recordFrame is the node's Config.Frame callback.
func (n *node) recordFrame(from uint64, frame []byte) {
	n.mu.Lock()
	stall := n.blockFrames
	n.frames = append(n.frames, fmt.Sprintf("%d:%s", from, frame))
	n.mu.Unlock()
	if stall != nil {
		<-stall
	}
}

// eventLog returns the recorded events. In "member up b/2", b is the member's name and 2 its incarnation.
func (n *node) eventLog() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	var out []string
	for _, e := range n.events {
		out = append(out, fmt.Sprintf("%s %s/%d", e.Kind, e.Member.Name, e.Member.Incarnation))
	}
	return out
}

// clearRecorded forgets the events and frames so far. linkedTo then sees only links that open later.
func (n *node) clearRecorded() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.events, n.frames = nil, nil
}

// receivedFrames returns the recorded frames. "1:x" is the frame x from incarnation 1.
func (n *node) receivedFrames() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.frames)
}

// linkedTo reports whether the recorded events show open links to exactly the given incarnations.
func (n *node) linkedTo(to ...uint64) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	up := map[uint64]bool{}
	for _, e := range n.events {
		switch e.Kind {
		case LinkUp:
			up[e.Member.Incarnation] = true
		case LinkDown:
			delete(up, e.Member.Incarnation)
		}
	}
	for _, id := range to {
		if !up[id] {
			return false
		}
	}
	return len(up) == len(to)
}

// memberState returns the state in which n lists a member, or "unknown" if it does not list it.
func (n *node) memberState(incarnation uint64) string {
	for _, m := range n.Members() {
		if m.Incarnation == incarnation {
			return m.State.String()
		}
	}
	return "unknown"
}

// logBuffer collects a node's log, so that a test can search it.
type logBuffer struct {
	mu sync.Mutex
	b  strings.Builder
}

// logger returns a logger that writes to l, at level Info and above.
func (l *logBuffer) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelInfo}))
}

func (l *logBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(b)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// warnings counts the warnings that contain all the words, except the one about having
// no cluster key.
func (l *logBuffer) warnings(words ...string) int {
	words = append(words, "level=WARN")
	return l.count(words...) - l.count(append(words, "no cluster key: ")...)
}

// count returns how many lines contain all the words.
func (l *logBuffer) count(words ...string) int {
	n := 0
	for line := range strings.Lines(l.String()) {
		if !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(line, w) }) {
			n++
		}
	}
	return n
}
