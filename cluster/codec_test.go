package cluster

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/validate"
)

// A member's metadata survives encoding, even with trailing bytes from a later version. Truncated or invalid
// metadata is an error.
func TestMeta(t *testing.T) {
	for _, m := range []meta{
		{incarnation: 1, name: "a"},
		{incarnation: 1<<64 - 1, start: 1<<64 - 1, name: strings.Repeat("ü", validate.MaxName/2)},
	} {
		b := m.encode()
		got, err := decodeMeta(append(b, "later"...))
		if err != nil || got != m {
			t.Errorf("got %v, %v, want %v", got, err, m)
		}
		for n := range b {
			if _, err := decodeMeta(b[:n]); err == nil {
				t.Errorf("decoding %d of %d bytes succeeded, want an error", n, len(b))
			}
		}
	}

	for _, bad := range []meta{
		{start: 1, name: "a"},
		{incarnation: 1, start: 1},
		{incarnation: 1, start: 1, name: strings.Repeat("x", validate.MaxName+1)},
	} {
		if _, err := decodeMeta(bad.encode()); err == nil {
			t.Errorf("decoding %v succeeded, want an error", bad)
		}
	}
}

// Any metadata that decodes is unchanged by encoding and decoding it again.
func FuzzMeta(f *testing.F) {
	f.Add(meta{incarnation: 1, start: 2, name: "a"}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decodeMeta(b)
		if err != nil {
			return
		}
		if again, err := decodeMeta(m.encode()); err != nil || again != m {
			t.Errorf("got %v, %v, want %v", again, err, m)
		}
	})
}

// Any preamble that decodes is unchanged by encoding and decoding it again.
func FuzzPreamble(f *testing.F) {
	f.Add(preamble{from: 1, to: 2, label: "label", name: "name"}.encode()[1:]) // readPreamble starts after the stream's first byte
	f.Fuzz(func(t *testing.T, b []byte) {
		p, err := readPreamble(bytes.NewReader(b))
		if err != nil {
			return
		}
		if again, err := readPreamble(bytes.NewReader(p.encode()[1:])); err != nil || again != p {
			t.Errorf("got %v, %v, want %v", again, err, p)
		}
	})
}

// readerConn is a net.Conn that reads from Reader and ignores read deadlines.
type readerConn struct {
	net.Conn
	io.Reader
}

func (s readerConn) Read(b []byte) (int, error)      { return s.Reader.Read(b) }
func (s readerConn) SetReadDeadline(time.Time) error { return nil }

// For any input, each frame that the reader returns is the bytes that follow its header.
func FuzzFrames(f *testing.F) {
	f.Add([]byte("\x00\x00\x00\x03abc\x00\x00\x00\x00")) // a frame, then a leave message
	f.Add([]byte("\x00\x10\x00\x01abc"))                 // a length above maxFrame
	f.Fuzz(func(t *testing.T, b []byte) {
		r := newFrameReader(readerConn{Reader: bytes.NewReader(b)})
		read := 0
		for {
			frame, err := r.next()
			if err != nil {
				return
			}
			at := read + frameHead
			if !bytes.Equal(frame, b[at:at+len(frame)]) {
				t.Fatalf("got the frame %q at offset %d, want %q", frame, read, b[at:at+len(frame)])
			}
			read = at + len(frame)
		}
	})
}

// A header that announces 1 MiB does not make the reader allocate that much before the bytes arrive.
func TestFrameMemoryGrowsWithBytes(t *testing.T) {
	reads := 0
	r := newFrameReader(readerConn{Reader: readerFunc(func(b []byte) (int, error) {
		reads++
		if reads == 1 {
			return copy(b, "\x00\x10\x00\x00"), nil
		}
		if len(b) > 2*firstGrowth {
			t.Errorf("got a buffer of %d bytes before any payload arrived, want at most %d", len(b), 2*firstGrowth)
		}
		return 0, io.EOF
	})})
	if _, err := r.next(); !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, io.EOF) {
		t.Errorf("got %v, want an EOF error", err)
	}
}

// readerFunc adapts a function to io.Reader.
type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }

// A frame is read into the previous frame's buffer only if the caller has passed that to reuse, it is large
// enough, and it is at most maxSpare.
func TestFrameMemoryIsReusedOnRequest(t *testing.T) {
	var stream []byte
	sizes := []int{100, 10, 100, 3 * firstGrowth, 1, maxSpare + 1, 5}
	for i, n := range sizes {
		stream = append(binary.BigEndian.AppendUint32(stream, uint32(n)), bytes.Repeat([]byte{byte(i)}, n)...)
	}

	for _, reuse := range []bool{false, true} {
		r := newFrameReader(readerConn{Reader: bytes.NewReader(stream)})
		var previous []byte
		for i, n := range sizes {
			frame, err := r.next()
			if err != nil || !bytes.Equal(frame, bytes.Repeat([]byte{byte(i)}, n)) {
				t.Fatalf("reuse %v, frame %d: got %d bytes, %v, want the %d that were written", reuse, i, len(frame), err, n)
			}
			want := reuse && n <= cap(previous) && cap(previous) <= maxSpare
			if shared := i > 0 && &frame[0] == &previous[0]; shared != want {
				t.Errorf("reuse %v: frame %d shares memory = %v, want %v", reuse, i, shared, want)
			}
			if previous = frame; reuse {
				r.reuse(frame)
			}
		}
	}
}
