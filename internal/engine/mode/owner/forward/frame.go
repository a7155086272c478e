package forward

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
)

// A frame is a kind byte, a 24-bit big-endian length and the payload. Each frame from the
// caller gets one reply, in order, so frames need no identifiers.
const (
	kindRequest  = 1
	kindResponse = 2
	kindRejected = 3 // the request was malformed and had no effect
	kindClosing  = 4 // no unanswered request was or will be executed

	kindWaitingRequest = 5 // its response may be held back

	headerSize = 4
	bufferSize = 16 << 10 // of a stream's reads and writes, unless a frame is larger

	// MaxPayload is the maximum size of a request or response, in bytes.
	MaxPayload = 1 << 20
)

var errMalformed = errors.New("malformed frame")

func appendFrame(b []byte, kind byte, payload []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(kind)<<24|uint32(len(payload)))
	return append(b, payload...)
}

func payloadSize(header []byte) int { return int(binary.BigEndian.Uint32(header) & (1<<24 - 1)) }

// readFrame returns the next frame. The payload is valid until the next read from r.
func readFrame(r *bufio.Reader) (kind byte, payload []byte, err error) {
	header, err := r.Peek(headerSize)
	if err != nil {
		return 0, nil, err
	}
	kind, size := header[0], payloadSize(header)
	r.Discard(headerSize)
	switch {
	case size > MaxPayload:
		err = errMalformed
	case size <= r.Size():
		payload, err = r.Peek(size)
		r.Discard(len(payload))
	default: // allocate only as the bytes arrive
		payload, err = io.ReadAll(io.LimitReader(r, int64(size)))
		if err == nil && len(payload) < size {
			err = io.ErrUnexpectedEOF
		}
	}
	return kind, payload, err
}

// hasFrame reports whether readFrame can return a frame without waiting.
func hasFrame(r *bufio.Reader) bool {
	b, _ := r.Peek(r.Buffered())
	return len(b) >= headerSize && len(b)-headerSize >= payloadSize(b)
}

// reuse empties a buffer, or releases it if a large frame made it grow.
func reuse(b []byte) []byte {
	if cap(b) > 4*bufferSize {
		return nil
	}
	return b[:0]
}
