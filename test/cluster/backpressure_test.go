package cluster_test

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// slowTransport throttles or blocks reads on real sockets, so that kernel buffers fill.
type slowTransport struct {
	mu      sync.Mutex
	stalled chan struct{} // reads block until it is closed; nil if not stalled
	most    int           // bytes per read; 0 means unlimited
}

// stall blocks reads until resume is called.
func (s *slowTransport) stall() (resume func()) {
	gate := make(chan struct{})
	s.mu.Lock()
	s.stalled = gate
	s.mu.Unlock()
	return sync.OnceFunc(func() {
		s.mu.Lock()
		s.stalled = nil
		s.mu.Unlock()
		close(gate)
	})
}

// throttle limits reads to most bytes per millisecond. Zero removes the limit.
func (s *slowTransport) throttle(most int) {
	s.mu.Lock()
	s.most = most
	s.mu.Unlock()
}

func (s *slowTransport) ListenPacket(addr string) (net.PacketConn, error) {
	return net.ListenPacket("udp", addr)
}

func (s *slowTransport) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}

func (s *slowTransport) Listen(addr string) (net.Listener, error) {
	ln, err := net.Listen("tcp", addr)
	return slowListener{ln, s}, err
}

type slowListener struct {
	net.Listener
	pace *slowTransport
}

func (l slowListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return &slowConn{Conn: c, pace: l.pace, closed: make(chan struct{})}, err
}

type slowConn struct {
	net.Conn
	pace   *slowTransport
	once   sync.Once
	closed chan struct{}
}

func (c *slowConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

func (c *slowConn) Read(b []byte) (int, error) {
	c.pace.mu.Lock()
	gate, most := c.pace.stalled, c.pace.most
	c.pace.mu.Unlock()
	if gate != nil {
		select {
		case <-gate:
		case <-c.closed:
		}
	}
	if most > 0 && most < len(b) {
		b = b[:most]
		select {
		case <-time.After(time.Millisecond):
		case <-c.closed:
		}
	}
	return c.Conn.Read(b)
}

// A peer that reads slowly and then stops reading does not delay other peers. Its backlog is
// one entry per key plus those in flight, and its counts are exact once it resumes.
func TestPeerThatDoesNotRead(t *testing.T) {
	testkit.Long(t)
	const keys = 3000
	transport := &slowTransport{}
	open := func(cfg stint.Config) *stint.Node {
		cfg.Bind, cfg.MaxKeys, cfg.SyncInterval = "127.0.0.1:0", 4*keys, 20*time.Millisecond
		n, err := stint.Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { n.Close(nodetest.Canceled()) })
		return n
	}
	a := open(stint.Config{Name: "a"})
	b := open(stint.Config{Name: "b", Join: []string{a.Addr()}})
	c := open(stint.Config{Name: "c", Join: []string{a.Addr()}, Transport: transport})
	wait := func(what string, done func() bool) {
		t.Helper()
		tick := time.NewTicker(5 * time.Millisecond)
		defer tick.Stop()
		for deadline := time.After(30 * time.Second); !done(); {
			select {
			case <-tick.C:
			case <-deadline:
				t.Fatalf("not within 30s: %s\n%s\n%s\n%s", what, nodetest.Summary(a), nodetest.Summary(b), nodetest.Summary(c))
			}
		}
	}
	wait("the cluster has formed", func() bool {
		return a.Stats().Nodes == 3 && b.Stats().Nodes == 3 && c.Stats().Nodes == 3 && nodetest.InSync(a) && nodetest.InSync(b) && nodetest.InSync(c)
	})
	// This test uses the real clock, so the window must not end while it runs.
	limit := stint.Limit{Name: "api", Events: 1_000_000, Per: 3652 * 24 * time.Hour, Algorithm: stint.FixedWindow}
	left := int64(1_000_000)
	of := func(name string) stint.Member {
		for _, m := range a.Members() {
			if m.Name == name {
				return m
			}
		}
		return stint.Member{}
	}
	// round consumes one event per key and waits until b has applied them.
	round := func() {
		for i := range keys {
			a.Allow(fmt.Sprint("key", i), limit)
		}
		left--
		wait("b has caught up", func() bool { return b.Peek(fmt.Sprint("key", keys-1), limit).Remaining == left && of("b").Backlog == 0 })
	}
	rounds := func(d time.Duration, check func()) {
		for deadline := time.Now().Add(d); time.Now().Before(deadline); check() {
			round()
		}
	}
	transport.throttle(256)
	rounds(500*time.Millisecond, func() {})
	transport.throttle(0)
	wait("c has caught up", func() bool { return of("c").Backlog == 0 })

	resume := transport.stall()
	defer resume()
	most, in := 0, of("b").Unacked
	rounds(3*time.Second, func() {
		m, s := of("c"), a.Stats()
		most = max(most, s.LogEntries)
		if in = max(in, m.Unacked); m.State == "alive" && m.Unacked > 256 {
			t.Errorf("%d batches in flight to a stalled peer, want at most 256", m.Unacked)
		}
		if s.LogBytes > 8<<20 {
			t.Fatalf("the log has %d bytes for %d keys", s.LogBytes, keys)
		}
	})
	// Records in flight at the stall may have arrived, so they cannot be merged. The send window
	// holds 16 frames of 20 ms each.
	if most > 20*keys || most < keys {
		t.Errorf("the log peaked at %d entries for %d keys", most, keys)
	}
	resume()
	wait("c is in sync again", func() bool { return of("c").State == "alive" && nodetest.InSync(a) && nodetest.InSync(c) })
	for i := range keys {
		if got := c.Peek(fmt.Sprint("key", i), limit).Remaining; got != left {
			t.Fatalf("key %d: %d remain at c, want %d", i, got, left)
		}
	}
	for _, n := range []*stint.Node{a, b, c} {
		if s := n.Stats(); s.Lost != 0 || s.Malformed != 0 {
			t.Errorf("%s: lost %d, malformed %d", s.Name, s.Lost, s.Malformed)
		}
	}
	t.Logf("%d rounds, up to %d log entries, %d batches in flight, c: %s", 1_000_000-left, most, in, nodetest.Summary(c))
}
