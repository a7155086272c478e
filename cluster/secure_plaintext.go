package cluster

import (
	"encoding/binary"
	"errors"
	"sync/atomic"
)

// Without a cluster key, anyone can open a membership stream. memberlist allocates whatever its
// header announces, up to 100 MB per stream, so the header is checked first, and all such streams
// share one memory budget.
const (
	// memberlist's message types.
	pushPullMsg   = 6 // an exchange of whole member lists
	compoundMsg   = 7
	userMsg       = 8
	compressedMsg = 9
	checksumMsg   = 12

	maxPushedNodes = 4 * maxMembers // includes the recently dead
	maxUserState   = 4 << 10
	pushedNodeSize = 128      // what memberlist allocates for each announced node
	freeBytes      = 16 << 10 // of each stream, so that a flood cannot starve small messages
	sharedBytes    = 32 << 20
)

var errOversized = errors.New("cluster: membership message is oversized or of an unsupported type")

// streamBudget is the share of the memory budget that one stream uses.
type streamBudget struct {
	shared *atomic.Int64
	used   atomic.Int64
}

func beyondFree(n int64) int64 { return max(n-freeBytes, 0) }

// charge adds n bytes, and returns an error if the budget is exhausted.
func (b *streamBudget) charge(n int64) error {
	used := b.used.Add(n)
	if more := beyondFree(used) - beyondFree(used-n); more > 0 && b.shared.Add(more) > sharedBytes {
		return errOversized
	}
	return nil
}

func (b *streamBudget) release() { b.shared.Add(-beyondFree(b.used.Swap(0))) }

// checkPlaintextHead checks the start of a plaintext message of the given kind. more returns
// the next bytes of the stream, or zeros after an error.
func (b *streamBudget) checkPlaintextHead(kind byte, more func(int) []byte) error {
	switch kind {
	case pushPullMsg: // checked below
	case userMsg, compressedMsg: // Stint sends neither
		return errOversized
	default: // announces no size
		return nil
	}

	// The header is a MessagePack map with the fields Nodes, UserStateLen and Join.
	const (
		mapOfThree  = 0x83
		shortString = 0xa0 // plus the length, which is below 32
	)
	if more(1)[0] != mapOfThree {
		return errOversized
	}

	for range 3 {
		length := more(1)[0] - shortString
		if length >= 32 {
			return errOversized
		}
		name := string(more(int(length)))
		switch n := readSmallValue(more); {
		case n < 0:
			return errOversized
		case name == "Join", name == "UserStateLen" && n <= maxUserState: // valid, and too small to charge
		case name == "Nodes" && n <= maxPushedNodes:
			if err := b.charge(int64(n) * pushedNodeSize); err != nil {
				return err
			}
		default:
			return errOversized
		}
	}
	return nil
}

// isCompressedPacket reports whether a plaintext packet may contain a compressed message, which
// memberlist would expand a thousandfold. Stint sends neither those nor nested compound messages.
func isCompressedPacket(b []byte) bool {
	b = withoutLabel(b)
	if len(b) >= 1+4 && b[0] == checksumMsg {
		b = b[1+4:] // the type and a CRC-32
	}
	if len(b) < 2 || b[0] != compoundMsg {
		return len(b) > 0 && b[0] == compressedMsg
	}
	count := int(b[1]) // followed by a uint16 length for each part, and then the parts
	for i, at := 0, 2+2*count; i < count && at < len(b); i++ {
		if b[at] == compressedMsg || b[at] == compoundMsg {
			return true
		}
		at += int(binary.BigEndian.Uint16(b[2+2*i:]))
	}
	return false
}

// readSmallValue reads a MessagePack boolean, as 0, or an integer of up to 16 bits. It returns
// -1 for anything else.
func readSmallValue(more func(int) []byte) int {
	switch tag := more(1)[0]; tag {
	case 0xc2, 0xc3: // false, true
		return 0
	case 0xcc: // uint8
		return int(more(1)[0])
	case 0xcd, 0xd1: // uint16, int16
		return int(binary.BigEndian.Uint16(more(2)))
	default:
		if tag < 0x80 { // the tag is the value
			return int(tag)
		}
		return -1
	}
}
