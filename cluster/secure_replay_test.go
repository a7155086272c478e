package cluster

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// recordingTransport records outgoing streams, and can close each after a given number of bytes.
type recordingTransport struct {
	Transport
	writeLimit, readLimit int // the bytes after which a stream closes; 0 for no limit

	mu    sync.Mutex
	conns []*recordedConn
}

// recordedConn is one stream of a recordingTransport.
type recordedConn struct {
	net.Conn
	transport *recordingTransport
	to        string

	mu        sync.Mutex
	written   bytes.Buffer
	bytesRead int
}

func (t *recordingTransport) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := t.Transport.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	c := &recordedConn{Conn: conn, transport: t, to: addr}
	t.mu.Lock()
	t.conns = append(t.conns, c)
	t.mu.Unlock()
	return c, nil
}

func (c *recordedConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if limit := c.transport.writeLimit; limit > 0 && c.written.Len()+len(b) >= limit {
		c.Conn.Write(b[:limit-c.written.Len()])
		c.Conn.Close()
		return 0, io.ErrClosedPipe
	}
	c.written.Write(b)
	return c.Conn.Write(b)
}

func (c *recordedConn) Read(b []byte) (int, error) {
	if limit := c.transport.readLimit; limit > 0 {
		if c.bytesRead == limit {
			c.Conn.Close()
			return 0, io.EOF
		}
		b = b[:min(len(b), limit-c.bytesRead)]
	}
	n, err := c.Conn.Read(b)
	c.bytesRead += n
	return n, err
}

// Recorded link and membership streams cannot be read or replayed, whole or truncated.
func TestReplay(t *testing.T) {
	withNetwork(t, func(env *testNetwork) {
		env.keys = [][]byte{clusterKey(1)}
		a := env.start("a", "10.0.0.1", idA)
		b := &node{host: env.net.Host("10.0.0.2"), ip: "10.0.0.2", log: &logBuffer{}}
		recorder := &recordingTransport{Transport: b.host}
		env.open(b, Config{
			Name: "b", Incarnation: 2, Label: "test", Bind: ":7946", Join: []string{a.Addr()}, Keys: env.keys,
			Transport: recorder, Logger: b.log.logger(), Change: b.recordEvent, Frame: b.recordFrame,
		})
		env.waitFor(5*time.Second, "a and b are linked", func() bool { return a.linkedTo(idB) && b.linkedTo(idA) })

		// Record b's streams until it leaves, and wait until a has forgotten it.
		const secret = "a frame that nobody else should read"
		b.Send(idA, []byte(secret))
		env.waitFor(time.Second, "the frame arrives", func() bool { return len(a.receivedFrames()) == 1 })
		b.Redial(idA)
		time.Sleep(10 * time.Second)
		b.Close(env.Context())
		env.waitFor(time.Second, "b is gone", func() bool { return a.memberState(idB) == "left" })
		time.Sleep(2 * time.Minute)
		a.clearRecorded()

		// Replay each stream from another host.
		kinds := map[byte]int{}
		for _, c := range recorder.conns {
			written := c.written.String()
			if written[0] == addressedByte { // a header that names the receiver precedes the stream's kind
				kinds[written[addressSize]]++
			} else {
				kinds[written[0]]++
			}
			if strings.Contains(written, secret) || strings.Contains(written, "test") {
				env.Errorf("got plaintext in the recorded stream %q, want the frame and label encrypted", written)
			}
			for _, s := range []string{written, written[:len(written)/2], written[1:]} {
				sendRaw(env, a.Addr(), s)
			}
		}
		if kinds[tlsLinkByte] < 2 || kinds[tlsMembershipByte] < 2 || len(kinds) != 2 {
			env.Errorf("got streams by first byte %v, want at least 2 each for TLS links and TLS membership, and no others", kinds)
		}

		time.Sleep(time.Minute)
		if peers, streams := a.retained(); len(a.receivedFrames()) != 0 || len(a.eventLog()) != 0 || len(a.Members()) != 1 || peers+streams != 0 {
			env.Errorf("after the replay, got frames %v, events %v, %d peers and %d streams, want none", a.receivedFrames(), a.eventLog(), peers, streams)
		}
	})
}

// noLimit lets runHandshake write or read any number of bytes.
const noLimit = 0

// The side that encrypter.handshake takes.
const asClient, asServer = true, false

// runHandshake opens an encrypted link over a pipe. The dialer closes it after writing writeLimit bytes or
// reading readLimit. It returns the dialer's stream and each side's error.
func runHandshake(t testing.TB, keys *ring, writeLimit, readLimit int) (c *recordedConn, dialErr, acceptErr error) {
	near, far := net.Pipe()
	w := &wire{links: linkEncrypter(keys), hosts: map[string]int{}, conns: map[*wireConn]struct{}{}, peerLog: newPeerLog((&logBuffer{}).logger())}
	w.ctx, w.cancel = context.WithCancel(t.Context())
	defer w.cancel()

	accepted := make(chan error, 1)
	w.onLink = func(conn net.Conn) {
		_, err := readPreamble(conn)
		accepted <- err
		if err == nil {
			conn.Write([]byte{byte(answerWelcome)})
			conn.Read(make([]byte, 1))
		}
	}
	go func() {
		w.route(&wireConn{Conn: far, wire: w, accepted: true})
		accepted <- io.ErrUnexpectedEOF // it did not become a link
	}()

	c = &recordedConn{Conn: near, transport: &recordingTransport{writeLimit: writeLimit, readLimit: readLimit}}
	_, dialErr = greet(c, w.links, preamble{from: 2, to: 1, name: "b"}.encode())
	near.Close()
	return c, dialErr, <-accepted
}

// linkEncrypter returns an encrypter for links that uses the keys of r.
func linkEncrypter(r *ring) *encrypter {
	s := &encrypter{proto: linkProto, ring: new(atomic.Pointer[ring])}
	s.ring.Store(r)
	return s
}

// A handshake that is truncated at any byte does not open a link.
func TestTruncatedHandshakeOpensNoLink(t *testing.T) {
	keys := mustRing(t, clusterKey(1))
	c, dialErr, acceptErr := runHandshake(t, keys, noLimit, noLimit)
	if dialErr != nil || acceptErr != nil {
		t.Fatalf("complete handshake: got %v and %v, want no errors", dialErr, acceptErr)
	}
	written, read := c.written.Len(), c.bytesRead
	if written > maxHello || read > maxHello {
		t.Errorf("the handshake wrote %d bytes and read %d, want at most %d each", written, read, maxHello)
	}

	step := testkit.Size(13, 1, 1)
	for n := written; n > 0; n -= step { // from the end, so that every step tries the last byte
		if _, dialErr, acceptErr := runHandshake(t, keys, n, noLimit); dialErr == nil || n < written && acceptErr == nil {
			t.Fatalf("closed after writing %d of %d bytes: got %v and %v, want the handshake to fail", n, written, dialErr, acceptErr)
		}
	}

	for n := read - 1; n > 0; n -= step {
		if _, dialErr, _ := runHandshake(t, keys, noLimit, n); dialErr == nil {
			t.Fatalf("closed after reading %d of %d bytes: the link opened, want an error", n, read)
		}
	}
}

// A link's handshake rejects a client that offers the membership protocol in ALPN, or no protocol.
func TestLinkHandshakeRequiresLinkProtocol(t *testing.T) {
	keys := mustRing(t, clusterKey(1))
	for _, proto := range []string{linkProto, membershipProto, ""} {
		near, far := net.Pipe()
		accepted := make(chan error, 1)
		go func() {
			_, err := linkEncrypter(keys).handshake(far, asServer)
			far.Close()
			accepted <- err
		}()

		cfg := keys.config()
		if proto != "" {
			cfg.NextProtos = []string{proto}
		}
		err := tls.Client(near, cfg).Handshake()
		near.Close()
		if acceptErr := <-accepted; (acceptErr == nil) != (proto == linkProto) {
			t.Errorf("%q: got %v (client: %v), want only %q to succeed", proto, acceptErr, err, linkProto)
		}
	}
}

// Close sends no TLS close_notify, which could block.
func TestCloseOfEncryptedStreamDoesNotWait(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		keys := linkEncrypter(mustRing(t, clusterKey(1)))
		near, far := net.Pipe()
		go keys.handshake(far, asServer)
		s, err := keys.handshake(near, asClient)
		if err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		s.Close()
		if d := time.Since(start); d != 0 {
			t.Errorf("Close took %v, want 0s", d)
		}
		far.Close()
	})
}
