package security_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// Replaying a cluster's traffic to a running or restarted node changes no count, whether it
// is intact, truncated, duplicated, reordered or corrupted. With a cluster key, all of it is
// rejected. Without one, anyone can join, but old sessions cannot be resumed.
//
// With -v the test prints its attempts. With STINT_SOAK it mutates every byte of the
// handshake and the first records.
func TestReplayedCapture(t *testing.T) {
	testkit.Long(t)
	for _, mode := range []string{"encrypted", "plaintext"} {
		t.Run(mode, func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				v := &replayRig{Rig: r, encrypted: mode == "encrypted", tap: &recorder{}}
				v.capture()
				v.replayAll("alive")
				v.restart(0)
				v.replayAll("restarted")
				if v.encrypted {
					v.impersonate()
				}
				v.checkReplication()
				t.Logf("\n%s", formatRows(mode, v.rows))
			})
		})
	}
}

// replayRig is a cluster whose traffic is recorded.
type replayRig struct {
	*nodetest.Rig
	encrypted bool
	tap       *recorder
	log       logRecorder
	nodes     []*stint.Node
	keys      []string
	rows      []row
}

// row holds the results of one group of attempts.
type row struct {
	node, what, how           string
	tries, bytes              int
	answered                  int // bytes
	revived                   int // dead members that were considered alive
	lost, broken, log, counts int // live members lost, links broken, lines at warn, counts changed
}

func formatRows(mode string, rows []row) string {
	var b strings.Builder
	line := "%-9s %-10s %-11s %-17s %8v %10v %10v %7v %6v %6v %5v %7v\n"
	fmt.Fprintf(&b, line, "", "node", "what", "how", "tries", "bytes", "answered", "revived", "lost", "links", "log", "counts")
	for _, x := range rows {
		fmt.Fprintf(&b, line, mode, x.node, x.what, x.how, x.tries, x.bytes, x.answered, x.revived, x.lost, x.broken, x.log, x.counts)
	}
	return b.String()
}

var (
	replayWindow = stint.Limit{Name: "window", Events: 1_000_000, Per: 3652 * 24 * time.Hour, Algorithm: stint.FixedWindow}
	replayLimits = []stint.Limit{nodetest.NoRefill(10_000), replayWindow}
)

func (v *replayRig) config(i int) stint.Config {
	cfg := v.Rig.Config(i)
	if i == 0 {
		cfg.Join = []string{nodetest.Addr(1)}
	}
	if v.encrypted {
		cfg.ClusterKeys = [][]byte{clusterKey(1)}
	}
	cfg.Transport = recordingTransport{cfg.Transport, v.tap}
	cfg.Logger = slog.New(&v.log)
	return cfg
}

// capture records takes, holds, bans, reconnects, a crash, a join and a graceful leave.
func (v *replayRig) capture() {
	for i := range 3 {
		v.nodes = append(v.nodes, v.Open(v.config(i)))
	}
	v.AwaitCluster(v.nodes...)
	rnd := testkit.Rand(v)
	for i := range 20 {
		v.keys = append(v.keys, fmt.Sprint("key-", i))
	}
	consume := func() {
		for range 50 {
			n := v.nodes[rnd.IntN(len(v.nodes))]
			for _, l := range replayLimits {
				if d := n.AllowN(v.keys[rnd.IntN(20)], l, rnd.Int64N(5)+1); !d.OK {
					v.Fatalf("denied: %+v", d)
				}
			}
			time.Sleep(time.Duration(rnd.IntN(20)) * time.Millisecond)
		}
	}
	consume()
	l := v.nodes[1].Limiter(replayWindow)
	if _, err := l.Hold(v.Context(), "held", 7, 10*24*time.Hour); err != nil {
		v.Fatal(err)
	}
	if err := l.Ban(v.Context(), "banned", 10*24*time.Hour); err != nil {
		v.Fatal(err)
	}
	v.keys = append(v.keys, "held", "banned")
	v.Net.BreakStreams(nodetest.IP(0), nodetest.IP(1))
	consume()
	v.restart(2)
	consume()
	left := v.Open(v.config(3))
	v.settle(left)
	left.AllowN(v.keys[0], replayLimits[0], 3)
	left.Close(v.Context())
	v.settle()
	consume()
	v.settle()
}

// restart kills a node and, once the others have noticed, starts it again.
func (v *replayRig) restart(i int) {
	v.Helper()
	v.Kill(i, v.nodes[i])
	v.Eventually(30*time.Second, "the loss is noticed", func() bool { return v.nodes[(i+1)%3].Stats().Nodes == 2 && v.nodes[(i+2)%3].Stats().Nodes == 2 })
	v.nodes[i] = v.Open(v.config(i))
	v.settle()
}

// settle waits for the cluster to form and for recent updates to age.
func (v *replayRig) settle(more ...*stint.Node) {
	v.Helper()
	v.AwaitCluster(append(slices.Clone(v.nodes), more...)...)
	time.Sleep(2 * time.Second)
}

// counts returns every node's count for every key.
func (v *replayRig) counts() (all []int64) {
	for _, n := range v.nodes {
		for _, l := range replayLimits {
			for _, k := range v.keys {
				all = append(all, n.Peek(k, l).Remaining)
			}
		}
		s := n.Stats()
		all = append(all, int64(s.Holds), int64(s.Bans), s.Lost, s.Forgiven)
	}
	return all
}

// group runs the attempts in f, then records and checks their effects.
func (v *replayRig) group(node, what, how string, f func(x *row)) {
	v.Helper()
	v.rows = append(v.rows, row{node: node, what: what, how: how})
	x := &v.rows[len(v.rows)-1]
	counts, opened, lost, revived, warned := v.counts(), v.reconnects(), v.downs(true), v.downs(false), v.log.count(slog.LevelWarn, "")
	f(x)
	time.Sleep(10 * time.Second)
	x.lost, x.revived, x.log = v.downs(true)-lost, v.downs(false)-revived, v.log.count(slog.LevelWarn, "")-warned
	for link, n := range v.reconnects() {
		x.broken += int(n - opened[link])
	}
	for i, c := range v.counts() {
		if c != counts[i] {
			x.counts++
		}
	}
	switch {
	case x.counts > 0:
		v.Errorf("%s: %s, %s: %d counts changed", node, what, how, x.counts)
	case v.encrypted && (x.broken > 0 || x.lost > 0 || x.log > 6):
		v.Errorf("%s: %s, %s: the cluster was disrupted: %+v", node, what, how, *x)
	}
}

// send makes one attempt, alternating between an unknown address and a former member's.
func (v *replayRig) send(x *row, what ...[]byte) {
	v.Helper()
	x.tries++
	for _, b := range what {
		x.bytes += len(b)
	}
	from := []string{"10.9.9.9", nodetest.IP(3)}[x.tries%2]
	x.answered += sendStream(v.Rig, v.Net.Host(from), nodetest.Addr(0), what...)
}

// reconnects returns the reconnect count of each link.
func (v *replayRig) reconnects() map[[2]uint64]int64 {
	n := make(map[[2]uint64]int64)
	for i, node := range v.nodes {
		for _, m := range node.Members() {
			n[[2]uint64{uint64(i), m.Incarnation}] = m.Reconnects
		}
	}
	return n
}

// downs counts the "member down" events for either live members or old incarnations.
func (v *replayRig) downs(living bool) (n int) {
	for _, node := range v.nodes {
		for _, m := range node.Members() {
			if m.Self {
				n += v.log.count(slog.LevelInfo, "member down", fmt.Sprintf("%016x", m.Incarnation))
			}
		}
	}
	if living {
		return n
	}
	return v.log.count(slog.LevelInfo, "member down") - n
}

// checkReplication checks that takes still reach every node.
func (v *replayRig) checkReplication() {
	v.settle()
	before := v.counts()
	for _, n := range v.nodes {
		n.AllowN(v.keys[0], replayWindow, 2)
	}
	v.Sync()
	for i, n := range v.nodes {
		want := before[i*len(before)/3+len(v.keys)] - 6
		if got := n.Peek(v.keys[0], replayWindow).Remaining; got != want {
			v.Errorf("afterwards %s has %d left, want %d", n.Name(), got, want)
		}
	}
}

// logRecorder is a slog.Handler that keeps its records.
type logRecorder struct {
	mu    sync.Mutex
	lines []string // "level message attributes"
}

func (e *logRecorder) Enabled(context.Context, slog.Level) bool { return true }
func (e *logRecorder) WithAttrs([]slog.Attr) slog.Handler       { return e }
func (e *logRecorder) WithGroup(string) slog.Handler            { return e }

func (e *logRecorder) Handle(_ context.Context, rec slog.Record) error {
	if rec.Level < slog.LevelInfo {
		return nil
	}
	line := rec.Level.String() + " " + rec.Message
	rec.Attrs(func(a slog.Attr) bool { line += " " + a.String(); return true })
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lines = append(e.lines, line)
	return nil
}

// count returns the number of lines at level l that contain all the words.
func (e *logRecorder) count(l slog.Level, words ...string) (n int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, line := range e.lines {
		lacks := func(w string) bool { return !strings.Contains(line, w) }
		if strings.HasPrefix(line, l.String()) && !slices.ContainsFunc(words, lacks) {
			n++
		}
	}
	return n
}
