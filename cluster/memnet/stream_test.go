package memnet

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// connect returns both ends of a stream: near on 10.0.0.1, which dials, and far on 10.0.0.2.
func connect(t *testing.T, n *Network) (near, far net.Conn) {
	t.Helper()
	l, err := n.Host("10.0.0.2").Listen(":0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	near, err = n.Host("10.0.0.1").Dial(t.Context(), l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	far, err = l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	return near, far
}

func TestStreamKeepsOrder(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		n := New(3)
		n.SetFaults(Faults{Loss: 0.1, Delay: 5 * time.Millisecond, Jitter: 50 * time.Millisecond})
		near, far := connect(t, n)
		want := make([]byte, 3*window)
		for i := range want {
			want[i] = byte(i * 31 >> 3)
		}
		go func() {
			for b := want; len(b) > 0; b = b[min(len(b), 1000):] {
				near.Write(b[:min(len(b), 1000)])
			}
			near.Close()
		}()
		got, err := io.ReadAll(far)
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("got %d bytes, %v, want %d", len(got), err, len(want))
		}
	})
}

// Dialing takes a round trip, and data takes the one-way delay.
func TestStreamDelay(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		n := New(1)
		n.SetFaults(Faults{Delay: 30 * time.Millisecond})
		start := time.Now()
		near, far := connect(t, n)
		if d := time.Since(start); d != 60*time.Millisecond {
			t.Errorf("dialing took %v, want 60ms", d)
		}
		start = time.Now()
		near.Write([]byte("x"))
		far.Read(make([]byte, 1))
		if d := time.Since(start); d != 30*time.Millisecond {
			t.Errorf("a byte took %v, want 30ms", d)
		}
	})
}

// A partition in either direction stalls a stream until it heals, and loses no data.
func TestStreamDuringPartition(t *testing.T) {
	for _, tt := range []struct {
		name      string
		partition func(n *Network)
	}{
		{"both ways", func(n *Network) { n.Split("10.0.0.1") }},
		{"from the writer", func(n *Network) { n.Cut("10.0.0.1", "10.0.0.2") }},
		{"to the writer", func(n *Network) { n.Cut("10.0.0.2", "10.0.0.1") }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				n := New(1)
				near, far := connect(t, n)
				near.Write([]byte("before"))
				time.Sleep(time.Second)
				tt.partition(n)
				time.Sleep(time.Second)
				near.Write([]byte(" and after"))
				near.Close()
				b := make([]byte, 100)
				if n, err := far.Read(b); string(b[:n]) != "before" {
					t.Errorf("got %q, %v, want %q", b[:n], err, "before")
				}
				far.SetReadDeadline(time.Now().Add(time.Hour))
				if _, err := far.Read(b); !errors.Is(err, os.ErrDeadlineExceeded) {
					t.Errorf("read during the partition: got %v, want os.ErrDeadlineExceeded", err)
				}
				far.SetReadDeadline(time.Time{})
				start := time.Now()
				time.AfterFunc(time.Minute, n.Heal)
				rest, err := io.ReadAll(far)
				if string(rest) != " and after" || err != nil || time.Since(start) != time.Minute {
					t.Errorf("got %q, %v after %v, want %q after 1m", rest, err, time.Since(start), " and after")
				}
			})
		})
	}
}

func TestWriteBlocksWithoutReader(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		n := New(1)
		near, far := connect(t, n)
		near.SetWriteDeadline(time.Now().Add(time.Second))
		k, err := near.Write(make([]byte, 2*window))
		var timeout net.Error
		if k != window || !errors.As(err, &timeout) || !timeout.Timeout() {
			t.Errorf("wrote %d bytes, %v, want %d and a timeout", k, err, window)
		}
		near.SetWriteDeadline(time.Time{})
		go io.CopyN(io.Discard, far, window+10)
		if _, err := near.Write(make([]byte, 10)); err != nil {
			t.Errorf("with a reader: %v", err)
		}
	})
}

// When a stream is closed or broken, or its host crashes, each side gets the error that TCP would give.
func TestStreamEnds(t *testing.T) {
	for _, tt := range []struct {
		name        string
		end         func(n *Network, far net.Conn)
		nearReadErr error
		farReadErr  error
	}{
		{"close", func(n *Network, far net.Conn) { far.Close() }, io.EOF, net.ErrClosed},
		{"break", func(n *Network, far net.Conn) { n.BreakStreams("10.0.0.2", "10.0.0.1") }, syscall.ECONNRESET, syscall.ECONNRESET},
		{"crash", func(n *Network, far net.Conn) { n.Host("10.0.0.2").Crash() }, syscall.ECONNRESET, syscall.ECONNRESET},
	} {
		t.Run(tt.name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				n := New(1)
				near, far := connect(t, n)
				time.AfterFunc(time.Second, func() { tt.end(n, far) })
				if _, err := near.Read(make([]byte, 1)); !errors.Is(err, tt.nearReadErr) {
					t.Errorf("near read: got %v, want %v", err, tt.nearReadErr)
				}
				if _, err := near.Write([]byte("x")); !errors.Is(err, syscall.ECONNRESET) {
					t.Errorf("near write: got %v, want ECONNRESET", err)
				}
				if _, err := far.Read(make([]byte, 1)); !errors.Is(err, tt.farReadErr) {
					t.Errorf("far read: got %v, want %v", err, tt.farReadErr)
				}
				near.Close()
				if err := near.Close(); !errors.Is(err, net.ErrClosed) {
					t.Errorf("second Close: got %v, want net.ErrClosed", err)
				}
				for ip, h := range n.hosts {
					if len(h.conns)+len(h.listeners)+len(h.packets) > 1 {
						t.Errorf("%s keeps %d sockets, want at most 1", ip, len(h.conns)+len(h.listeners)+len(h.packets))
					}
				}
			})
		})
	}
}

// CloseWrite ends one direction of a stream, and leaves the other open.
func TestHalfClose(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		near, far := connect(t, New(1))
		near.Write([]byte("ask"))
		near.(interface{ CloseWrite() error }).CloseWrite()
		if _, err := near.Write([]byte("x")); !errors.Is(err, syscall.EPIPE) {
			t.Errorf("write after CloseWrite: got %v, want EPIPE", err)
		}
		if got, err := io.ReadAll(far); string(got) != "ask" || err != nil {
			t.Errorf("got %q, %v, want %q", got, err, "ask")
		}
		far.Write([]byte("answer"))
		far.Close()
		if got, err := io.ReadAll(near); string(got) != "answer" || err != nil {
			t.Errorf("got %q, %v, want %q", got, err, "answer")
		}
	})
}

// A dial to a reachable host succeeds or is refused after one round trip. Otherwise it waits until the host
// is reachable or the context ends.
func TestDial(t *testing.T) {
	for _, tt := range []struct {
		name string
		do   func(n *Network)
		addr string
		want error
		took time.Duration
	}{
		{"an open port", func(*Network) {}, "10.0.0.2:1", nil, 2 * time.Second},
		{"a closed port", func(*Network) {}, "10.0.0.2:2", syscall.ECONNREFUSED, 2 * time.Second},
		{"no such host", func(*Network) {}, "10.0.0.3:1", context.DeadlineExceeded, time.Minute},
		{"a crashed host", func(n *Network) { n.Host("10.0.0.2").Crash() }, "10.0.0.2:1", syscall.ECONNREFUSED, 2 * time.Second},
		{"across a partition", func(n *Network) { n.Cut("10.0.0.2", "10.0.0.1") }, "10.0.0.2:1", context.DeadlineExceeded, time.Minute},
		{"across a partition that heals", func(n *Network) {
			n.Split("10.0.0.2")
			time.AfterFunc(10*time.Second, n.Heal)
		}, "10.0.0.2:1", nil, 12 * time.Second},
		{"a partition during the dial", func(n *Network) {
			time.AfterFunc(time.Second, func() { n.Split("10.0.0.2") })
		}, "10.0.0.2:1", context.DeadlineExceeded, time.Minute},
	} {
		t.Run(tt.name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				n := New(1)
				n.SetFaults(Faults{Delay: time.Second})
				n.Host("10.0.0.2").Listen("10.0.0.2:1")
				near := n.Host("10.0.0.1")
				tt.do(n)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				start := time.Now()
				_, err := near.Dial(ctx, tt.addr)
				if !errors.Is(err, tt.want) || time.Since(start) != tt.took {
					t.Errorf("got %v after %v, want %v after %v", err, time.Since(start), tt.want, tt.took)
				}
			})
		})
	}
}

// Listen needs a free port on the host's own or the unspecified address. Host panics unless it is given an IP
// address.
func TestListenErrors(t *testing.T) {
	h := New(1).Host("10.0.0.1")
	for _, tt := range []struct {
		addr string
		ok   bool
	}{
		{":1", true}, {":1", false}, {"0.0.0.0:2", true}, {"10.0.0.1:3", true}, {"10.0.0.2:4", false},
		{"host:5", false}, {":x", false}, {"6", false}, {":0", true}, {":0", true},
	} {
		if _, err := h.Listen(tt.addr); (err == nil) != tt.ok {
			t.Errorf("Listen(%q) = %v, want success = %v", tt.addr, err, tt.ok)
		}
	}
	defer func() {
		if recover() == nil {
			t.Error("Host accepted a name, want a panic")
		}
	}()
	h.net.Host("name")
}

func TestBacklogIsBounded(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		n := New(1)
		l, _ := n.Host("10.0.0.2").Listen(":1")
		for i := range maxBacklog + 1 {
			_, err := n.Host("10.0.0.1").Dial(t.Context(), "10.0.0.2:1")
			if i < maxBacklog && err != nil || i == maxBacklog && !errors.Is(err, syscall.ECONNREFUSED) {
				t.Errorf("stream %d: got %v, want %d to succeed and the next to be refused", i, err, maxBacklog)
			}
		}
		l.Close()
		if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Accept after Close: got %v, want net.ErrClosed", err)
		}
	})
}
