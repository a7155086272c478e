package ownership

import (
	"encoding/binary"
	"errors"
)

// Phase says whether a node wants keys.
type Phase uint8

// Phases, with their values on the wire.
const (
	Standby  Phase = iota // not yet
	Claiming              // it wants, or has, the keys on which it ranks highest
	Retired               // never again
)

// A Notice is the whole of one node's ownership state towards one peer.
type Notice struct {
	Phase   Phase
	Cede    bool     // the sender has stopped deciding the keys on which the peer outranks it
	Epoch   uint64   // nonzero; a cede to the sender is valid only if it echoes this
	Echo    uint64   // the peer's latest Epoch, or 0
	Members []uint64 // other nodes that may be deciding
}

func (n Notice) sameState(o Notice) bool {
	return n.Phase == o.Phase && n.Cede == o.Cede && n.Epoch == o.Epoch && n.Echo == o.Echo
}

const (
	maxMembers  = 4096 // as in package cluster
	headerBytes = 20
)

var errMalformed = errors.New("malformed ownership notice")

// Encode returns the wire form of n.
func (n Notice) Encode() []byte {
	b := make([]byte, 2, headerBytes+8*len(n.Members))
	b[0] = byte(n.Phase)
	if n.Cede {
		b[1] = 1
	}
	b = binary.LittleEndian.AppendUint64(b, n.Epoch)
	b = binary.LittleEndian.AppendUint64(b, n.Echo)
	b = binary.LittleEndian.AppendUint16(b, uint16(len(n.Members)))
	for _, id := range n.Members {
		b = binary.LittleEndian.AppendUint64(b, id)
	}
	return b
}

// Decode parses untrusted input. It ignores trailing bytes, which later versions may add.
func Decode(b []byte) (Notice, error) {
	if len(b) < headerBytes {
		return Notice{}, errMalformed
	}
	n := Notice{Phase: Phase(b[0]), Cede: b[1] == 1, Epoch: binary.LittleEndian.Uint64(b[2:]), Echo: binary.LittleEndian.Uint64(b[10:])}
	count := int(binary.LittleEndian.Uint16(b[18:]))
	if n.Phase > Retired || b[1] > 1 || n.Epoch == 0 || count > maxMembers || len(b) < headerBytes+8*count {
		return Notice{}, errMalformed
	}
	n.Members = make([]uint64, count)
	for i := range n.Members {
		n.Members[i] = binary.LittleEndian.Uint64(b[headerBytes+8*i:])
	}
	return n, nil
}
