package security_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stint-go/stint/cluster"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// recorder captures every packet and stream on the test network.
type recorder struct {
	mu      sync.Mutex
	streams []*recordedConn
	packets []recordedPacket
}

type recordedPacket struct {
	to   string
	data []byte
}

// recordedConn records a stream from the dialling side.
type recordedConn struct {
	net.Conn
	to string

	mu             sync.Mutex
	sent, received bytes.Buffer
}

// recordingTransport copies a Transport's traffic to a recorder.
type recordingTransport struct {
	cluster.Transport
	tap *recorder
}

func (t recordingTransport) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := t.Transport.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	o := &recordedConn{Conn: conn, to: addr}
	t.tap.mu.Lock()
	t.tap.streams = append(t.tap.streams, o)
	t.tap.mu.Unlock()
	return o, nil
}

func (t recordingTransport) ListenPacket(addr string) (net.PacketConn, error) {
	pc, err := t.Transport.ListenPacket(addr)
	return recordingPacketConn{pc, t.tap}, err
}

type recordingPacketConn struct {
	net.PacketConn
	tap *recorder
}

func (p recordingPacketConn) WriteTo(b []byte, addr net.Addr) (int, error) {
	p.tap.mu.Lock()
	p.tap.packets = append(p.tap.packets, recordedPacket{addr.String(), bytes.Clone(b)})
	p.tap.mu.Unlock()
	return p.PacketConn.WriteTo(b, addr)
}

func (o *recordedConn) Write(b []byte) (int, error) {
	o.mu.Lock()
	o.sent.Write(b)
	o.mu.Unlock()
	return o.Conn.Write(b)
}

func (o *recordedConn) Read(b []byte) (int, error) {
	n, err := o.Conn.Read(b)
	o.mu.Lock()
	o.received.Write(b[:n])
	o.mu.Unlock()
	return n, err
}

// recording is the captured data of one stream.
type recording struct {
	to             string
	sent, received []byte
}

// recordings returns the streams and packets captured so far.
func (w *recorder) recordings() (streams []recording, packets []recordedPacket) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, o := range w.streams {
		o.mu.Lock()
		if o.sent.Len() > 0 {
			streams = append(streams, recording{o.to, bytes.Clone(o.sent.Bytes()), bytes.Clone(o.received.Bytes())})
		}
		o.mu.Unlock()
	}
	return streams, slices.Clone(w.packets)
}

// streamKind classifies a stream by its first byte.
func streamKind(sent []byte) string {
	switch sent[0] {
	case 0xD1, 0xD2:
		return "link"
	}
	return "membership"
}

// splitStream splits a stream into its preamble and its TLS records or link frames.
func splitStream(sent []byte) (all [][]byte) {
	head, size := 1, func(b []byte) int { return 5 + int(binary.BigEndian.Uint16(b[3:])) }
	switch sent[0] {
	case 0xD1:
		head = 4 + int(binary.BigEndian.Uint16(sent[2:]))
		size = func(b []byte) int { return 4 + int(binary.BigEndian.Uint32(b)) }
	case 0xD2, 0xD3:
	default:
		return [][]byte{sent}
	}
	all, sent = append(all, sent[:head]), sent[head:]
	for len(sent) >= 5 {
		n := min(size(sent), len(sent))
		all, sent = append(all, sent[:n]), sent[n:]
	}
	if len(sent) > 0 {
		all = append(all, sent)
	}
	return all
}

// sendStream writes data to a new stream and returns the number of bytes received before the
// peer closed it.
func sendStream(r *nodetest.Rig, from cluster.Transport, to string, what ...[]byte) (answered int) {
	r.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	conn, err := from.Dial(ctx, to)
	if err != nil {
		r.Fatal(err)
	}
	defer conn.Close()
	for _, b := range what {
		conn.Write(b) // the node may have closed the stream already
	}
	conn.(interface{ CloseWrite() error }).CloseWrite()
	conn.SetReadDeadline(time.Now().Add(10 * time.Second))
	buf := make([]byte, 4096)
	for {
		n, err := conn.Read(buf)
		answered += n
		if err != nil {
			if strings.Contains(err.Error(), "timeout") {
				r.Errorf("%s did not close a finished stream", to)
			}
			return answered
		}
	}
}
