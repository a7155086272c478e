package ownermode

import (
	"encoding/binary"
	"errors"

	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/strictmode"
	"github.com/stint-go/stint/internal/table"
	"github.com/stint-go/stint/internal/validate"
)

// An Op is an operation on a key. The values are part of the protocol.
type Op uint8

// Operations.
const (
	OpTake     Op = iota // consume N events; the only operation that can be batched
	OpPeek               // decide like a take, but consume nothing
	OpReserve            // take, borrowing a bucket's future events
	OpWait               // take in turn with other nodes; a denial's RetryAfter is when to ask again
	OpHold               // take, and refund after Duration unless settled
	OpReturn             // refund up to N events
	OpReset              // refund everything
	OpBan                // ban for Duration, or lift the ban if it is 0
	opUndo               // refund up to N events of the take, Duration ago, that has the receipt
	opSettle             // end the receipt's hold at a cost of N
	OpCharge             // consume N ≥ 1 events unconditionally, then peek at one more
	opOverride           // merge a version of the key's override
	numOps
)

// A status is the first byte of a response. Only statusOK means that anything was executed.
type status uint8

const (
	statusOK           status = iota
	statusNotMine             // retry
	statusUnknownLimit        // repeat with the definitions
	statusRefused             // this node cannot execute the request
	statusTooManyHolds
	statusNoHold
	numStatuses
)

// maxDuration (73 years) keeps sums of times from overflowing.
const maxDuration = 1 << 61

var errMalformed = errors.New("malformed owner request or response")

// A receipt identifies an allowed take or hold.
type receipt struct {
	node uint64    // that decided it
	hold uint64    // the hold's number
	mark table.Row // on that node's clock
}

// A Result is the outcome of a [Call].
type Result struct {
	table.Result
	Delay    int64
	Refunded int64
	Banned   bool
	Fallback bool // the owner did not decide; not sent

	receipt receipt
}

// HoldID returns the ID of an allowed hold.
func (r *Result) HoldID() strictmode.HoldID {
	return strictmode.HoldID{Maker: r.receipt.node, Number: r.receipt.hold}
}

// flagDeadline is set in a request's first byte if a deadline follows. Earlier releases reject that.
const flagDeadline = 0x80

// appendRequest encodes calls, which share one Op. docs/internals/protocol.md has the format.
func appendRequest(b []byte, calls []Call) []byte {
	if deadline := calls[0].deadline; deadline != 0 {
		b = appendInts(append(b, byte(calls[0].Op)|flagDeadline), deadline)
	} else {
		b = append(b, byte(calls[0].Op))
	}
	for i := range calls {
		k := &calls[i]
		b = appendWords(b, k.limitID, k.Hash)
		b = binary.BigEndian.AppendUint16(b, uint16(k.keyHash>>48))
		b = appendText(appendInts(b, k.N, k.Duration), k.text)
		switch k.Op {
		case OpBan:
			b = appendText(b, k.Label)
		case opOverride:
			o := k.override
			b = appendText(appendText(appendInts(appendWords(b, o.Version, o.Writer), o.Until), o.Key), o.rate)
		case opUndo, opSettle:
			b = appendReceipt(b, k.receipt)
		}
	}
	return b
}

// maxBatch bounds the memory that one request can make its receiver allocate.
const maxBatch = 1024

// decodeRequest appends at least one call to calls, or returns an error.
func decodeRequest(b []byte, calls []Call) ([]Call, error) {
	r := reader{rest: b}
	op, deadline := Op(r.bytes(1)[0]), int64(0)
	if op&flagDeadline != 0 {
		op, deadline = op&^flagDeadline, r.count()
	}
	for {
		k := Call{Op: op, limitID: r.word(), Hash: r.word(), deadline: deadline}
		k.keyHash = uint64(binary.BigEndian.Uint16(r.bytes(2))) << 48
		k.N, k.Duration, k.text = r.count(), r.count(), r.text(validate.MaxText)
		switch op {
		case OpBan:
			k.Label = r.text(gossip.MaxLabel)
		case opOverride:
			o := gossip.Override{Limit: k.limitID, Hash: k.Hash, Version: r.word(), Writer: r.word(), Until: r.int(), Key: r.text(gossip.MaxLabel)}
			k.override = &overrideRecord{o, r.text(validate.MaxText)}
		case opUndo, opSettle:
			k.receipt = r.receipt()
		}
		if r.failed || op >= numOps || k.Duration > maxDuration || len(calls) == maxBatch || len(calls) > 0 && op != OpTake {
			return nil, errMalformed
		}
		if calls = append(calls, k); len(r.rest) == 0 {
			return calls, nil
		}
	}
}

const (
	flagOK = 1 << iota
	flagBanned
)

func appendResponse(b []byte, s status, calls []Call) []byte {
	b = append(b, byte(s))
	for i := 0; s == statusOK && i < len(calls); i++ {
		k := &calls[i]
		var flags byte
		if k.OK {
			flags |= flagOK
		}
		if k.Banned {
			flags |= flagBanned
		}
		b = appendInts(append(b, flags), k.Remaining, k.RetryAfter, k.ResetAfter, k.Delay, k.Refunded)
		b = appendReceipt(b, k.receipt)
		if k.Op == opSettle {
			b = appendWords(b, k.Hash)
		}
	}
	return b
}

// decodeResponse sets the results of calls if the status is statusOK.
func decodeResponse(b []byte, calls []Call) (status, error) {
	r := reader{rest: b}
	s := status(r.bytes(1)[0])
	for i := 0; s == statusOK && i < len(calls); i++ {
		k, flags := &calls[i], r.bytes(1)[0]
		k.OK, k.Banned = flags&flagOK != 0, flags&flagBanned != 0
		k.Remaining, k.RetryAfter, k.ResetAfter, k.Delay, k.Refunded = r.count(), r.count(), r.count(), r.count(), r.count()
		k.receipt = r.receipt()
		if k.Op == opSettle {
			k.Hash = r.word()
		}
	}
	if r.failed || len(r.rest) > 0 || s >= numStatuses {
		return 0, errMalformed
	}
	return s, nil
}

func appendWords(b []byte, words ...uint64) []byte {
	for _, w := range words {
		b = binary.BigEndian.AppendUint64(b, w)
	}
	return b
}

func appendInts(b []byte, ints ...int64) []byte {
	for _, n := range ints {
		b = binary.AppendVarint(b, n)
	}
	return b
}

func appendText(b []byte, s string) []byte { return append(appendInts(b, int64(len(s))), s...) }

func appendReceipt(b []byte, r receipt) []byte {
	return appendInts(appendWords(b, r.node), int64(r.hold), r.mark.Start, r.mark.Per)
}

// reader decodes fields. A field that is invalid or missing reads as zero and sets failed.
type reader struct {
	rest   []byte
	failed bool
}

func (r *reader) bytes(n int) (b []byte) {
	if n > len(r.rest) {
		r.failed = true
		return make([]byte, n)
	}
	b, r.rest = r.rest[:n], r.rest[n:]
	return b
}

func (r *reader) word() uint64 { return binary.BigEndian.Uint64(r.bytes(8)) }

func (r *reader) int() int64 {
	n, size := binary.Varint(r.rest)
	r.rest, r.failed = r.rest[max(size, 0):], r.failed || size <= 0
	return n
}

func (r *reader) count() int64 {
	n := r.int()
	r.failed = r.failed || n < 0
	return max(n, 0)
}

func (r *reader) text(maxLen int64) string {
	n := r.count()
	if n > maxLen {
		r.failed = true
		return ""
	}
	return string(r.bytes(int(n)))
}

func (r *reader) receipt() receipt {
	return receipt{node: r.word(), hold: uint64(r.int()), mark: table.Row{Start: r.int(), Per: r.count()}}
}
