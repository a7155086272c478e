package cluster

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// recorder records the events and frames of a cluster on real sockets.
type recorder struct {
	mu      sync.Mutex
	events  []Event
	frames  []string
	changed chan struct{} // signaled after each update
}

// newRecorder returns an empty recorder.
func newRecorder() *recorder { return &recorder{changed: make(chan struct{}, 1)} }

// update runs f under the lock, and wakes waitFor.
func (n *recorder) update(f func()) {
	n.mu.Lock()
	f()
	n.mu.Unlock()
	select {
	case n.changed <- struct{}{}:
	default:
	}
}

// waitFor waits up to 30 s for cond, which it calls under the lock.
func (n *recorder) waitFor(t *testing.T, what string, cond func() bool) {
	t.Helper()
	deadline := time.After(30 * time.Second)
	for {
		n.mu.Lock()
		ok := cond()
		n.mu.Unlock()
		if ok {
			return
		}
		select {
		case <-n.changed:
		case <-deadline:
			t.Fatalf("timed out waiting for %s; got the events %v", what, n.events)
		}
	}
}

// openSocket opens a node over real sockets.
func openSocket(t *testing.T, cfg Config) (*Cluster, *recorder) {
	t.Helper()
	n := newRecorder()
	cfg.ProbeInterval = time.Second // so that a busy machine causes no false failure report
	cfg.Keys = [][]byte{clusterKey(1)}
	cfg.Change = func(e Event) { n.update(func() { n.events = append(n.events, e) }) }
	cfg.Frame = func(from uint64, f []byte) { n.update(func() { n.frames = append(n.frames, string(f)) }) }
	c, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close(context.Background()) })
	return c, n
}

// checkExchangeAndLeave checks that the nodes connect, exchange frames and see the last one leave.
func checkExchangeAndLeave(t *testing.T, nodes []*Cluster, recorders []*recorder) {
	t.Helper()
	count := func(n *recorder, kind EventKind) (found int) {
		for _, e := range n.events {
			if e.Kind == kind {
				found++
			}
		}
		return found
	}
	for _, n := range recorders {
		n.waitFor(t, "links to all others", func() bool { return count(n, LinkUp) >= len(nodes)-1 })
	}

	for i, from := range nodes {
		for j, to := range nodes {
			if i != j && !from.Send(to.self.Incarnation, []byte(from.cfg.Name)) {
				t.Errorf("Send from %s to %s = false, want true", from.cfg.Name, to.cfg.Name)
			}
		}
	}
	for i, n := range recorders {
		n.waitFor(t, "a frame from each peer", func() bool { return len(n.frames) == len(nodes)-1 })
		if slices.Contains(n.frames, nodes[i].cfg.Name) {
			t.Errorf("%s received its own frame, want only its peers'", nodes[i].cfg.Name)
		}
	}

	last := len(nodes) - 1
	if err := nodes[last].Close(t.Context()); err != nil {
		t.Errorf("Close: %v", err)
	}
	for _, n := range recorders[:last] {
		n.waitFor(t, "the graceful leave", func() bool {
			return slices.ContainsFunc(n.events, func(e Event) bool { return e.Kind == MemberDown && e.Member.State == Left })
		})
	}
}

// Nodes join, exchange frames and leave over real IPv6 sockets.
func TestIPv6Sockets(t *testing.T) {
	testkit.Long(t)
	skipIfShort(t)
	probe, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		t.Skipf("this machine has no IPv6 loopback: %v", err)
	}
	probe.Close()

	var nodes []*Cluster
	var recorders []*recorder
	var join []string
	for i, name := range []string{"a", "b", "c"} {
		c, n := openSocket(t, Config{Name: name, Incarnation: uint64(i + 1), Bind: "[::1]:0", Join: join})
		if at := netip.MustParseAddrPort(c.Addr()); !at.Addr().Is6() || at.Port() == 0 {
			t.Errorf("%s advertises %s, want an IPv6 address with a port", name, c.Addr())
		}
		nodes, recorders, join = append(nodes, c), append(recorders, n), []string{c.Addr()}
	}
	checkExchangeAndLeave(t, nodes, recorders)
}

// Peers reach a node at the address that it advertises, whether it listens on all interfaces or is behind a
// proxy with a different port.
func TestAdvertise(t *testing.T) {
	testkit.Long(t)
	skipIfShort(t)
	proxy := newForwarder(t)
	a, recA := openSocket(t, Config{Name: "a", Incarnation: 1, Bind: "0.0.0.0:0", Advertise: "127.0.0.1"})
	b, recB := openSocket(t, Config{Name: "b", Incarnation: 2, Bind: "127.0.0.1:0", Advertise: proxy.addr(), Join: []string{a.Addr()}})
	proxy.setTarget(b.wire.ln.Addr().String())
	c, recC := openSocket(t, Config{Name: "c", Incarnation: 3, Bind: "127.0.0.1:0", Join: []string{b.Addr()}})
	if at := netip.MustParseAddrPort(a.Addr()); at.Addr().String() != "127.0.0.1" || at.Port() == 0 || b.Addr() != proxy.addr() {
		t.Errorf("a and b advertise %s and %s, want 127.0.0.1 with a port, and %s", a.Addr(), b.Addr(), proxy.addr())
	}

	checkExchangeAndLeave(t, []*Cluster{a, c, b}, []*recorder{recA, recC, recB})
	proxy.mu.Lock()
	defer proxy.mu.Unlock()
	if proxy.streams == 0 || proxy.packets == 0 {
		t.Errorf("%d streams and %d packets went through the proxy, want some of each", proxy.streams, proxy.packets)
	}
}

// forwarder is a proxy that forwards streams and packets to a target address, and counts them.
type forwarder struct {
	ln net.Listener
	pc net.PacketConn
	wg sync.WaitGroup

	mu               sync.Mutex
	target           string
	conns            []net.Conn
	streams, packets int
}

// newForwarder starts a forwarder on a loopback port. It stops when the test ends.
func newForwarder(t *testing.T) *forwarder {
	t.Helper()
	ln, pc, err := listen(sockets{}, "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	f := &forwarder{ln: ln, pc: pc}
	f.wg.Go(f.forwardStreams)
	f.wg.Go(f.forwardPackets)
	t.Cleanup(func() {
		ln.Close()
		pc.Close()
		f.mu.Lock()
		for _, c := range f.conns {
			c.Close()
		}
		f.mu.Unlock()
		f.wg.Wait()
	})
	return f
}

func (f *forwarder) addr() string { return f.ln.Addr().String() }

// setTarget sets the address to forward to.
func (f *forwarder) setTarget(target string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.target = target
}

// forwardStreams connects each accepted stream to the target, until the listener closes.
func (f *forwarder) forwardStreams() {
	for {
		near, err := f.ln.Accept()
		if err != nil {
			return
		}
		f.mu.Lock()
		far, err := net.Dial("tcp", f.target)
		if err != nil {
			near.Close()
			f.mu.Unlock()
			continue
		}
		f.conns = append(f.conns, near, far)
		f.streams++
		f.mu.Unlock()
		pipe := func(to, from net.Conn) {
			buf := make([]byte, 32<<10)
			for {
				n, err := from.Read(buf)
				if _, werr := to.Write(buf[:n]); err != nil || werr != nil {
					to.Close()
					from.Close()
					return
				}
			}
		}
		f.wg.Go(func() { pipe(near, far) })
		f.wg.Go(func() { pipe(far, near) })
	}
}

// forwardPackets sends each packet on to the target. Responses bypass the proxy.
func (f *forwarder) forwardPackets() {
	buf := make([]byte, maxDatagram)
	for {
		n, _, err := f.pc.ReadFrom(buf)
		if err != nil {
			return
		}
		f.mu.Lock()
		f.packets++
		target := f.target
		f.mu.Unlock()
		if to, err := netip.ParseAddrPort(target); err == nil {
			f.pc.WriteTo(buf[:n], net.UDPAddrFromAddrPort(to))
		}
	}
}
