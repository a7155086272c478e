package cluster

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

// A frame is encoded as a big-endian uint32 length, from 1 to maxFrame, followed by
// its bytes. Two special lengths end a stream. Zero means that the sender is leaving
// the cluster. The maximum value is a handover: after the peer acknowledges it, the
// sender continues on a new stream.

// frame holds the bytes of one frame, in parts.
type frame [][]byte

func (f frame) size() (n int) {
	for _, part := range f {
		n += len(part)
	}
	return n
}

const (
	leaveMarker = 0
	handover    = 1<<32 - 1

	frameHead   = 4
	firstGrowth = 16 << 10  // a frame's buffer before its bytes have come
	maxSpare    = 256 << 10 // the largest buffer that a stream keeps between frames
	readBuffer  = 16 << 10
	bodyTimeout = 30 * time.Second // from a frame's length to its last byte
)

var (
	errLeft     = errors.New("the peer left")
	errHandover = errors.New("the peer switched to a new stream")
)

// errFrameSize is the error of a length above maxFrame.
type errFrameSize uint32

func (e errFrameSize) Error() string {
	return fmt.Sprintf("frame of %d bytes, at most %d are allowed", uint32(e), maxFrame)
}

// frameReader reads the frames of one stream. The zero value is not usable.
type frameReader struct {
	conn  net.Conn
	r     *bufio.Reader
	spare []byte // memory for the next frame; see reuse
}

func newFrameReader(conn net.Conn) *frameReader {
	return &frameReader{conn: conn, r: bufio.NewReaderSize(conn, readBuffer)}
}

// next returns the next frame in memory of its own, errLeft or errHandover.
// Whatever the length says, it allocates 16 KiB and then at most twice what has arrived.
func (f *frameReader) next() ([]byte, error) {
	var head [frameHead]byte
	if _, err := io.ReadFull(f.r, head[:]); err != nil {
		return nil, err
	}
	n := binary.BigEndian.Uint32(head[:])
	switch {
	case n == leaveMarker:
		return nil, errLeft
	case n == handover:
		return nil, errHandover
	case n > maxFrame:
		return nil, errFrameSize(n)
	}
	if int(n) <= f.r.Buffered() { // the read cannot block, so it needs no deadline
		return f.body(int(n))
	}
	if err := f.conn.SetReadDeadline(time.Now().Add(bodyTimeout)); err != nil {
		return nil, err
	}
	b, err := f.body(int(n))
	if err != nil {
		return nil, err
	}
	return b, f.conn.SetReadDeadline(time.Time{})
}

// reuse lets the next frame overwrite one that the caller no longer needs.
func (f *frameReader) reuse(frame []byte) {
	if cap(frame) <= maxSpare {
		f.spare = frame[:0]
	}
}

func (f *frameReader) body(n int) ([]byte, error) {
	b := f.spare
	f.spare = nil
	for len(b) < n {
		if len(b) == cap(b) {
			doubled := max(2*cap(b), firstGrowth)
			b = append(make([]byte, 0, min(doubled, n)), b...)
		}
		have := len(b)
		b = b[:min(cap(b), n)]
		if _, err := io.ReadFull(f.r, b[have:]); err != nil {
			return nil, err
		}
	}
	return b, nil
}

// frameWriter batches frames into single writes, or into full TLS records. It is not
// safe for concurrent use.
type frameWriter struct {
	conn      net.Conn
	tlsStream *tlsStream    // conn, if it is encrypted
	records   *bufio.Writer // buffers writes to the encrypted stream
	timeout   time.Duration
	heads     []byte      // reused for the lengths of a write's frames
	bufs      net.Buffers // reused for the pieces of a write
}

func newFrameWriter(conn net.Conn, timeout time.Duration) *frameWriter {
	w := &frameWriter{conn: conn, timeout: timeout}
	if s, ok := conn.(*tlsStream); ok {
		w.tlsStream = s
		w.records = bufio.NewWriterSize(conn, recordSize)
		s.hold()
	}
	return w
}

// write sends all frames within the timeout. If the stream ends after them, last is
// leaveMarker or handover.
func (w *frameWriter) write(frames []frame, last ...uint32) error {
	need := frameHead * (len(frames) + len(last))
	if cap(w.heads) < need {
		w.heads = make([]byte, 0, 2*need)
	}

	heads, bufs := w.heads[:0], w.bufs[:0]
	for _, f := range frames {
		at := len(heads)
		heads = binary.BigEndian.AppendUint32(heads, uint32(f.size()))
		bufs = append(bufs, heads[at:])
		for _, part := range f {
			if len(part) > 0 {
				bufs = append(bufs, part)
			}
		}
	}
	for _, n := range last {
		at := len(heads)
		heads = binary.BigEndian.AppendUint32(heads, n)
		bufs = append(bufs, heads[at:])
	}
	w.bufs = bufs // WriteTo consumes its receiver: keep the array

	if err := w.conn.SetWriteDeadline(time.Now().Add(w.timeout)); err != nil {
		return err
	}
	defer clear(w.bufs) // lets the frames be garbage collected
	if w.tlsStream == nil {
		_, err := bufs.WriteTo(w.conn)
		return err
	}

	for _, b := range bufs {
		w.records.Write(b) // an error stays until Flush
	}
	if err := w.records.Flush(); err != nil {
		return err
	}
	return w.tlsStream.flush()
}
