package forward

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-go/stint/cluster"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit"
)

const timeout = 50 * time.Millisecond

// newForwarder returns a Forwarder that logs nothing, and gives every peer cfg.Timeout.
func newForwarder(cfg Config) *Forwarder {
	cfg.Logger = slog.New(slog.DiscardHandler)
	cfg.Name = func(peer uint64) string { return fmt.Sprint(peer) }
	cfg.TimeoutFor = func(uint64) time.Duration { return cfg.Timeout }
	cfg.WaitTimeout = func() time.Duration { return 4 * cfg.Timeout }
	return New(cfg)
}

// node echoes requests. Its links are blocked throughout, like those of a busy engine.
type node struct {
	*Forwarder
	cluster *cluster.Cluster
	host    *memnet.Host
	writes  atomic.Int64 // of replies
	rogue   atomic.Pointer[string]
}

type countingConn struct {
	net.Conn
	writes *atomic.Int64
}

func (c countingConn) Write(b []byte) (int, error) { c.writes.Add(1); return c.Conn.Write(b) }

func echo(_ uint64, request, response []byte) ([]byte, <-chan struct{}, error) {
	switch string(request) {
	case "bad":
		return nil, nil, errMalformed
	case "slow":
		time.Sleep(timeout * 3 / 2)
	}
	return append(response, request...), nil, nil
}

func key(b byte) []byte { return bytes.Repeat([]byte{b}, cluster.KeySize) }

func (n *node) serve(from uint64, conn net.Conn) {
	if reply := n.rogue.Swap(nil); reply != nil {
		conn.Read(make([]byte, 64))
		io.WriteString(conn, *reply)
		return
	}
	n.Serve(from, countingConn{conn, &n.writes})
}

// withNodes runs f with nodes 1, 2 and 3, which are a millisecond apart.
func withNodes(t *testing.T, f func(t *testing.T, network *memnet.Network, a, b, c *node)) {
	testkit.Bubble(t, func(t *testing.T) {
		network := memnet.New(1)
		network.SetFaults(memnet.Faults{Delay: time.Millisecond})
		var nodes [3]node
		for i := range nodes {
			n, ip := &nodes[i], fmt.Sprint("10.0.0.", i+1)
			n.host = network.Host(ip)
			var err error
			n.cluster, err = cluster.Open(cluster.Config{
				Name: ip, Incarnation: uint64(i + 1), Transport: n.host, Join: []string{"10.0.0.1:7946"}, Keys: [][]byte{key(1)},
				Stream: n.serve, Frame: func(uint64, []byte) { <-t.Context().Done() },
			})
			if err != nil {
				t.Fatal(err)
			}
			n.Forwarder = newForwarder(Config{Dial: n.cluster.Dial, Handle: echo, Timeout: timeout})
			t.Cleanup(func() { n.Close(); n.cluster.Close(t.Context()) })
		}
		time.Sleep(3 * time.Second)
		if !nodes[0].cluster.Send(2, []byte("x")) || !nodes[1].cluster.Send(1, []byte("x")) {
			t.Fatal("no links")
		}
		f(t, network, &nodes[0], &nodes[1], &nodes[2])
	})
}

func (n *node) call(ctx context.Context, to uint64, request string) error {
	got, err := n.Call(ctx, to, []byte(request), nil)
	if err == nil && string(got) != request {
		return fmt.Errorf("got the response %.20q", got)
	}
	return err
}

func (n *node) expect(t *testing.T, to uint64, request string, want error) {
	t.Helper()
	if err := n.call(t.Context(), to, request); !errors.Is(err, want) {
		t.Errorf("request %.20q to %d: got %v, want %v", request, to, err, want)
	}
}

func TestPipelining(t *testing.T) {
	withNodes(t, func(t *testing.T, _ *memnet.Network, a, b, _ *node) {
		burst := func() {
			var wg sync.WaitGroup
			for i := range 200 {
				wg.Go(func() { a.expect(t, 2, fmt.Sprint(i), nil) })
			}
			wg.Wait()
		}
		burst() // all wait for the dial
		if n := b.writes.Load(); n != 1 {
			t.Errorf("replies took %d writes, want 1", n)
		}
		start := time.Now()
		if burst(); time.Since(start) != 2*time.Millisecond {
			t.Errorf("took %v, want one round trip", time.Since(start))
		}
		if s := a.Stats(); s.Sent != 400 || s.Pending != 0 || s.Latency[len(s.Latency)-1].Count != 400 {
			t.Errorf("got %+v", s)
		}
	})
}

func TestOutcomes(t *testing.T) {
	withNodes(t, func(t *testing.T, _ *memnet.Network, a, b, c *node) {
		for _, size := range []int{0, bufferSize, bufferSize + 1, MaxPayload} {
			a.expect(t, 2, strings.Repeat("x", size), nil)
		}
		a.expect(t, 2, strings.Repeat("x", MaxPayload+1), ErrRejected)
		a.expect(t, 2, "bad", ErrRejected)
		a.expect(t, 9, "no such member", ErrNotSent)
		a.expect(t, 2, "slow", ErrUnknown)
		a.expect(t, 2, "after a late reply", nil)
		for to, want := range map[uint64]error{2: ErrUnknown, 3: ErrNotSent} { // 3 must be dialled first
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			if err := a.call(ctx, to, "canceled"); !errors.Is(err, want) || !errors.Is(err, ctx.Err()) {
				t.Errorf("got %v, want %v", err, want)
			}
			cancel()
			a.expect(t, to, "next", nil)
		}
		if b, c := b.Stats(), c.Stats(); b.Served != 8 || b.Malformed != 1 || c.Served != 1 {
			t.Errorf("got %+v and %+v", b, c)
		}
		time.AfterFunc(time.Microsecond, func() { a.Drop(2) })
		a.expect(t, 2, "in flight during Drop", nil)
		time.AfterFunc(time.Microsecond, c.host.Crash)
		a.expect(t, 3, "in flight during a crash", ErrUnknown)
		a.expect(t, 3, "after a crash", ErrNotSent)
		a.Close()
		a.expect(t, 2, "after Close", ErrNotSent)
	})
}

func TestMalformedReplies(t *testing.T) {
	withNodes(t, func(t *testing.T, _ *memnet.Network, a, b, _ *node) {
		for reply, want := range map[string]error{
			"\x09\x00\x00\x00": ErrUnknown, "\x02\xff\xff\xff": ErrUnknown, "\x02\x00\x00\x01x\x02\x00\x00\x00": nil,
		} {
			a.Drop(2)
			time.Sleep(timeout)
			b.rogue.Store(&reply)
			a.expect(t, 2, "x", want)
			time.Sleep(timeout)
			a.expect(t, 2, "on a new stream", nil)
		}
		if n := a.Stats().Malformed; n != 3 {
			t.Errorf("counted %d malformed frames, want 3", n)
		}
	})
}

func TestFrozenPeer(t *testing.T) {
	withNodes(t, func(t *testing.T, network *memnet.Network, a, _, _ *node) {
		a.expect(t, 2, "x", nil)
		network.Cut("10.0.0.2", "10.0.0.1")
		for range 5 {
			a.expect(t, 2, "x", ErrUnknown)
			a.expect(t, 3, "x", nil)
		}
		a.expect(t, 2, "x", ErrCircuitOpen)
		if s := a.Stats(); s.OpenCircuits != 1 || s.Pending != 0 || s.Failures != 6 {
			t.Errorf("got %+v", s)
		}
		network.Heal()
		time.Sleep(2 * time.Second)
		a.expect(t, 2, "x", nil)
	})
}

func TestPendingRequestsAreBounded(t *testing.T) {
	for _, calls := range []int{maxPending, 8} { // by count, then by bytes
		withNodes(t, func(t *testing.T, network *memnet.Network, a, _, _ *node) {
			a.expect(t, 2, "x", nil)
			network.Cut("10.0.0.1", "10.0.0.2")
			request := ""
			if calls < maxPending {
				request = strings.Repeat("x", maxPendingBytes/calls-headerSize)
			}
			for range calls {
				go a.expect(t, 2, request, context.DeadlineExceeded)
			}
			synctest.Wait()
			a.expect(t, 2, "x", ErrOverloaded)
			time.Sleep(timeout + 1)
			if n := a.Stats().Pending; n != 0 {
				t.Errorf("%d requests are still pending", n)
			}
		})
	}
}

func TestCloseLeavesNoOutcomeUnknown(t *testing.T) {
	withNodes(t, func(t *testing.T, _ *memnet.Network, a, b, _ *node) {
		var answered atomic.Int64
		var wg sync.WaitGroup
		time.AfterFunc(20*time.Millisecond, b.Close)
		for range 400 {
			time.Sleep(100 * time.Microsecond)
			wg.Go(func() {
				if err := a.call(t.Context(), 2, "x"); err == nil {
					answered.Add(1)
				} else if !errors.Is(err, ErrNotSent) || errors.Is(err, ErrCircuitOpen) {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		if got, want := answered.Load(), b.Stats().Served; got != want || got == 0 || got == 400 {
			t.Errorf("%d calls succeeded and %d were executed", got, want)
		}
	})
}

func TestKeyRotation(t *testing.T) {
	withNodes(t, func(t *testing.T, _ *memnet.Network, a, b, c *node) {
		c.expect(t, 2, "x", nil)
		var wg sync.WaitGroup
		for _, keys := range [][][]byte{{key(1), key(2)}, {key(2), key(1)}, {key(2)}} {
			for _, n := range []*node{a, b} {
				if err := n.cluster.SetKeys(keys); err != nil {
					t.Fatal(err)
				}
				for range 30 {
					wg.Go(func() { a.expect(t, 2, "x", nil) })
					time.Sleep(time.Millisecond)
				}
			}
		}
		wg.Wait()
		c.expect(t, 2, "with the removed key", ErrNotSent)
	})
}

// FuzzFrames feeds one input to both ends of a stream.
func FuzzFrames(f *testing.F) {
	for kind := range byte(6) {
		f.Add(appendFrame(appendFrame(nil, kind, []byte("x")), kind, nil))
		f.Add([]byte{kind, 0xff, 0xff, 0xff})
		f.Add([]byte{kind, 0x01, 0, 0, 'x'})
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		server := newForwarder(Config{Handle: func(_ uint64, in, out []byte) ([]byte, <-chan struct{}, error) { return append(out, in...), nil, nil }})
		var replies bytes.Buffer
		if !server.answer(1, struct {
			io.Reader
			io.Writer
		}{bytes.NewReader(input), &replies}) {
			t.Error("an executed request was not answered")
		}
		read := func(b []byte, waiting int) (int64, error) {
			p := newPeer(newForwarder(Config{}), lane{member: 1})
			p.pending, p.written = make([]pendingCall, waiting), waiting
			err := p.readReplies(bytes.NewReader(b))
			return int64(waiting - p.written), err
		}
		s := server.Stats()
		if n, err := read(replies.Bytes(), int(s.Served+s.Malformed)); err != io.EOF || n < s.Served {
			t.Errorf("read %d replies to %d requests: %v", n, s.Served, err)
		}
		if n, _ := read(input, 3); n > int64(min(3, len(input)/headerSize)) {
			t.Errorf("read %d replies from %d bytes", n, len(input))
		}
	})
}

func TestWaitingRequestDelaysNoOther(t *testing.T) {
	withNodes(t, func(t *testing.T, _ *memnet.Network, a, b, _ *node) {
		ready := make(chan struct{})
		b.cfg.Handle = func(from uint64, request, response []byte) ([]byte, <-chan struct{}, error) {
			select {
			case <-ready:
			default:
				if string(request) == "held" {
					return append(response, "not yet"...), ready, nil
				}
			}
			return echo(from, request, response)
		}
		var calls sync.WaitGroup
		wait := func(request string, atLeast, atMost time.Duration) {
			calls.Go(func() {
				start := time.Now()
				got, err := a.CallWaiting(t.Context(), 2, []byte(request), nil)
				if took := time.Since(start); string(got) != request || err != nil || took < atLeast || took > atMost {
					t.Errorf("%s: got %q, %v after %v", request, got, err, took)
				}
			})
			time.Sleep(time.Microsecond)
		}
		wait("ahead", 0, timeout/2)
		wait("held", timeout, 3*timeout)
		time.Sleep(timeout)
		a.expect(t, 2, "ordinary", nil)
		if got, err := a.Call(t.Context(), 2, []byte("held"), nil); string(got) != "not yet" || err != nil {
			t.Errorf("a request that cannot wait got %q, %v", got, err)
		}
		close(ready)
		calls.Wait()
	})
}
