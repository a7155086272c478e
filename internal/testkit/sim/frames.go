package sim

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/stint-go/stint/internal/engine/ownership"
)

// Kinds of frames, as in gossip/README.md.
const (
	hello        = 1
	welcome      = 2
	start        = 3
	batch        = 4
	ack          = 5
	ping         = 6
	goodbye      = 7
	held         = 8
	holdingFrame = 9
	wantFrame    = 10
	chunkFrame   = 11
	refusedFrame = 12
	notice       = 13
	noticed      = 14
	compare      = 15
)

var kindNames = [...]string{"?", "HELLO", "WELCOME", "START", "BATCH", "ACK", "PING", "GOODBYE", "HELD", "HOLDING", "WANT", "CHUNK", "REFUSED", "NOTICE", "NOTICED", "COMPARE", "INVITE", "BYPASS", "DEMAND"}

// maxNumbers is the most numbers that the simulator reads from a frame.
const maxNumbers = 12

// frame is the start of a wire frame, as read by the simulator's independent decoder: its numbers
// and flags in order, up to the first string or byte array. Arrays are flattened, and a flag is 0 or
// 1.
type frame struct {
	kind, origin, peer, session, nonce uint64

	fields [maxNumbers - 5]uint64 // the numbers after the header; count are set
	count  int
	rest   []byte // what follows them, still encoded
}

// readFrame decodes MessagePack. It returns kind 0 for data that no node sends.
func readFrame(data []byte) frame {
	var numbers [maxNumbers]uint64
	count := 0
	for ; len(data) > 0 && count < maxNumbers; data = data[1:] {
		size := 0
		switch c := data[0]; {
		case c < 0x80, c >= 0xe0: // small numbers, of either sign
			numbers[count] = uint64(int64(int8(c)))
			count++
			continue
		case c == 0xc2, c == 0xc3: // flags
			numbers[count] = uint64(c - 0xc2)
			count++
			continue
		case c >= 0x90 && c < 0xa0: // array headers are skipped
			continue
		case c >= 0xcc && c <= 0xcf:
			size = 1 << (c - 0xcc)
		case c >= 0xd0 && c <= 0xd3:
			size = 1 << (c - 0xd0)
		default:
			return frameOf(numbers, count, data)
		}
		if len(data) <= size {
			return frame{}
		}
		for _, b := range data[1 : 1+size] {
			numbers[count] = numbers[count]<<8 | uint64(b)
		}
		count++
		data = data[size:]
	}
	return frameOf(numbers, count, data)
}

func frameOf(numbers [maxNumbers]uint64, count int, rest []byte) frame {
	if count < 5 || numbers[0] >= uint64(len(kindNames)) {
		return frame{}
	}
	f := frame{numbers[0], numbers[1], numbers[2], numbers[3], numbers[4], [maxNumbers - 5]uint64{}, count - 5, rest}
	copy(f.fields[:], numbers[5:])
	return f
}

// forge encodes f as an array of the given length: the five header fields, the other numbers, then rest.
func forge(f frame, fields int) []byte {
	data := []byte{0x90 | byte(fields)}
	for _, v := range append([]uint64{f.kind, f.origin, f.peer, f.session, f.nonce}, f.fields[:f.count]...) {
		data = binary.BigEndian.AppendUint64(append(data, 0xcf), v)
	}
	return append(data, f.rest...)
}

// A batch covers the log records (from, to]. An acknowledgement has a sequence number, the received
// parts of the next batch, and a flag for a gap.
func (f frame) from() uint64   { return f.fields[0] }
func (f frame) to() uint64     { return f.fields[1] }
func (f frame) number() uint64 { return f.fields[0] }
func (f frame) gap() bool      { return f.kind == ack && f.fields[2] == 1 }

// String formats the frame for the trace.
func (f frame) String() string {
	s := fmt.Sprintf("%-7s s%d", kindNames[f.kind], f.session)
	switch f.kind {
	case hello:
		s += fmt.Sprintf(" of version %d", f.fields[0])
	case welcome:
		return s + [...]string{"", " joining"}[min(f.fields[0], 1)] + [...]string{" none", fmt.Sprintf(" %d", f.fields[2])}[min(f.fields[1], 1)]
	case holdingFrame:
		s += fmt.Sprintf(" from %d", f.fields[0])
	case wantFrame:
		s += fmt.Sprintf(" ask %d: chunk %d, has %d parts", f.fields[0], f.fields[1], f.fields[2])
	case chunkFrame:
		s += fmt.Sprintf(" ask %d: chunks %d to %d, part %d of %d", f.fields[0], f.fields[1], f.fields[2], f.fields[3], f.fields[4])
	case compare:
		s += fmt.Sprintf(" ask %d: chunks %d to %d, has %d parts, whole %d", f.fields[0], f.fields[1], f.fields[2], f.fields[3], f.fields[5])
	case refusedFrame:
		s += fmt.Sprintf(" ask %d", f.fields[0])
	case notice:
		s += fmt.Sprintf(" %d after %d", f.fields[0], f.fields[1])
		if n, err := ownership.Decode(f.rest[min(2, len(f.rest)):]); err == nil { // skip the bin 8 header
			s += fmt.Sprintf(": phase %d, cede %v, epoch %d, echo %d, members %x", n.Phase, n.Cede, n.Epoch, n.Echo, n.Members)
		}
	case noticed:
		s += fmt.Sprintf(" %d", f.fields[0])
	case start:
		return s + fmt.Sprintf(" at %d part %d of %d", f.fields[0], f.fields[1], f.fields[2])
	case batch:
		s += fmt.Sprintf(" (%d, %d]", f.from(), f.to())
		if f.fields[3] > 1 {
			s += fmt.Sprintf(" part %d of %d", f.fields[2], f.fields[3])
		}
	case ack:
		s += fmt.Sprintf(" %d", f.number())
		if f.gap() {
			s += " gap"
		}
	}
	return strings.TrimRight(s, " ")
}
