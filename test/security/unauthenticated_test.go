package security_test

import (
	"context"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// floodRig is a loopback cluster whose first node receives unauthenticated traffic.
type floodRig struct {
	*testing.T
	seed             uint64
	log              logRecorder
	nodes            []*stint.Node
	streams, packets atomic.Int64
	bytes            atomic.Int64
}

// A node receives random streams and packets, idle connections, and joins with a wrong or
// missing key. Memory and goroutines stay flat, each cause is logged once, and replication
// continues. With STINT_SOAK the test runs for 30 s.
func TestUnauthenticatedTraffic(t *testing.T) {
	testkit.Long(t)
	s := &floodRig{T: t, seed: testkit.Seed(t)}
	for i := range 3 {
		cfg := stint.Config{
			Bind: "127.0.0.1:0", MaxKeys: nodetest.MaxKeys, Logger: slog.New(&s.log),
			ClusterKeys: [][]byte{clusterKey(1)}, Label: "ours",
		}
		if i > 0 {
			cfg.Join = []string{s.nodes[0].Addr()}
		}
		s.nodes = append(s.nodes, s.open(cfg))
	}
	testkit.Eventually(s, 30*time.Second, "the cluster has formed", s.inSync)
	lasts := time.Second
	if soaking() {
		lasts = 30 * time.Second
	}
	s.flood(lasts / 4) // warm-up
	before, heap := s.quiet()
	warned := s.log.count(slog.LevelWarn, "")
	s.flood(lasts)
	after, heapAfter := s.quiet()
	t.Logf("%d streams, %d packets, %d bytes; goroutines %d, then %d; heap %d, then %d KiB; %d lines at warn",
		s.streams.Load(), s.packets.Load(), s.bytes.Load(), before, after, heap>>10, heapAfter>>10, s.log.count(slog.LevelWarn, ""))
	if after > before+5 {
		t.Errorf("%d goroutines, %d before", after, before)
	}
	if heapAfter > heap+4<<20 {
		t.Errorf("the heap has %d bytes, %d before", heapAfter, heap)
	}
	if n := s.log.count(slog.LevelWarn, ""); warned == 0 || n > 12 || n > warned+3 {
		t.Errorf("%d warnings, %d of them in the first quarter:\n%q", n, warned, s.log.lines)
	}
	testkit.Eventually(s, 30*time.Second, "all nodes are in sync", s.inSync)
	if n := s.log.count(slog.LevelInfo, "member down"); n > 0 {
		t.Logf("members were declared dead %d times: the machine is too busy for 100 ms probes", n)
	}
}

func (s *floodRig) inSync() bool {
	for _, n := range s.nodes {
		if n.Stats().Nodes != len(s.nodes) || !nodetest.InSync(n) {
			return false
		}
	}
	return true
}

func (s *floodRig) open(cfg stint.Config) *stint.Node {
	s.Helper()
	n, err := stint.Open(cfg)
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { n.Close(nodetest.Canceled()) })
	return n
}

// flood sends unauthenticated traffic for the given time while checking that takes
// replicate.
func (s *floodRig) flood(lasts time.Duration) {
	ctx, cancel := context.WithTimeout(s.Context(), lasts)
	defer cancel()
	var wg sync.WaitGroup
	for i := range 3 {
		wg.Go(func() { s.dial(ctx, uint64(i)) })
	}
	wg.Go(func() { s.sendPackets(ctx) })
	wg.Go(func() { s.hold(ctx) })
	for _, keys := range [][][]byte{{clusterKey(2)}, nil} {
		wg.Go(func() {
			n, err := stint.Open(stint.Config{Bind: "127.0.0.1:0", MaxKeys: nodetest.MaxKeys, Label: "ours", Join: []string{s.nodes[0].Addr()}, ClusterKeys: keys})
			if err != nil {
				s.Error(err)
				return
			}
			<-ctx.Done()
			if n.Stats().Nodes != 1 {
				s.Error("an unauthenticated node joined")
			}
			n.Close(nodetest.Canceled())
		})
	}
	l := nodetest.NoRefill(10_000)
	left := s.nodes[1].Peek("k", l).Remaining
	for ctx.Err() == nil {
		for i, n := range s.nodes {
			if !n.Allow("k", l).OK {
				s.Error("denied")
			}
			left--
			other := s.nodes[(i+1)%3]
			testkit.Eventually(s, 30*time.Second, "the take is replicated", func() bool { return other.Peek("k", l).Remaining == left })
		}
	}
	wg.Wait()
}

// junk fills b with random bytes, usually starting with a protocol marker.
func junk(rnd *rand.Rand, b []byte) []byte {
	for i := range b {
		b[i] = byte(rnd.Uint32())
	}
	firsts := []byte{0xD1, 0xD2, 0xD3, 244, 0, 1, 6, 10, 22, 'G', 0xff}
	if i := rnd.IntN(len(firsts) + 1); i < len(firsts) {
		b[0] = firsts[i]
	}
	return b
}

// dial repeatedly opens a stream and writes random bytes.
func (s *floodRig) dial(ctx context.Context, seed uint64) {
	rnd := rand.New(rand.NewPCG(s.seed, seed))
	for ctx.Err() == nil {
		conn, err := net.Dial("tcp", s.nodes[0].Addr())
		if err != nil {
			continue
		}
		n, _ := conn.Write(junk(rnd, make([]byte, 1+rnd.IntN(4000))))
		s.bytes.Add(int64(n))
		conn.(*net.TCPConn).CloseWrite()
		conn.SetReadDeadline(time.Now().Add(10 * time.Second))
		if _, err := io.Copy(io.Discard, conn); isTimeout(err) {
			s.Error("the node did not close an invalid stream")
		}
		conn.(*net.TCPConn).SetLinger(0) // avoids running out of ports
		conn.Close()
		s.streams.Add(1)
	}
}

func isTimeout(err error) bool {
	t, ok := err.(net.Error)
	return ok && t.Timeout()
}

// hold opens streams and leaves their handshakes incomplete.
func (s *floodRig) hold(ctx context.Context) {
	var conns []net.Conn
	for ctx.Err() == nil && len(conns) < 500 {
		conn, err := net.Dial("tcp", s.nodes[0].Addr())
		if err != nil {
			continue
		}
		conn.Write([]byte("\xD2\x16\x03\x01\x40\x00")[:len(conns)%6])
		conns = append(conns, conn)
		s.streams.Add(1)
		if len(conns)%64 == 0 { // frees handshake slots for other connections
			select {
			case <-ctx.Done():
			case <-time.After(50 * time.Millisecond):
			}
			for _, c := range conns {
				c.Close()
			}
			conns = conns[:0]
		}
	}
	for _, c := range conns {
		c.Close()
	}
}

// sendPackets sends a few thousand random packets per second. Saturating the host is out of
// scope.
func (s *floodRig) sendPackets(ctx context.Context) {
	conn, err := net.Dial("udp", s.nodes[0].Addr())
	if err != nil {
		s.Error(err)
		return
	}
	defer conn.Close()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	rnd := rand.New(rand.NewPCG(s.seed, 2))
	b := make([]byte, 1400)
	for ctx.Err() == nil {
		n, _ := conn.Write(junk(rnd, b[:1+rnd.IntN(len(b)-1)]))
		s.bytes.Add(int64(n))
		if s.packets.Add(1)%50 == 0 {
			select {
			case <-ctx.Done():
			case <-tick.C:
			}
		}
	}
}

// quiet waits for the streams to close and returns the goroutine count and heap size.
func (s *floodRig) quiet() (goroutines int, heap uint64) {
	least := 1 << 30
	same := 0
	testkit.Eventually(s, 30*time.Second, "the goroutine count is stable", func() bool {
		n := runtime.NumGoroutine()
		if n < least {
			least, same = n, 0
		}
		same++
		return same > 50 // 1 s
	})
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return least, m.HeapAlloc
}
