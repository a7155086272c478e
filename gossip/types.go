package gossip

import "slices"

// Entry is what an origin spent on one key in one stretch of its log: N events, with
// the effective start of the run (see bucket.Run), in the origin's monotonic
// nanoseconds. N is negative where more was given back than taken; a run that begins
// with a refund may start effectively later than it ended.
//
// If Per is not 0 it is an amount of a window: Start is where that window starts, in
// cluster time, and Per > 0 its length. The window is part of what the entry is about:
// amounts of one window add, those of different windows never meet.
type Entry struct {
	Limit uint64 // hash of the limit's name
	Hash  uint64 // of the key
	N     int64
	Start int64
	Per   int64
}

// Charge is an entry as its receiver applies it. Start is in the receiver's time, and
// as far ahead of the moment of receipt as it was ahead of the drain, at most. Of a
// window, Start is in cluster time still.
type Charge struct {
	Origin uint64
	Entry
}

// Definition announces a limit: amounts name it by ID only. Text is the limit's text
// form. A node keeps its own definition where it has one.
type Definition struct {
	ID   uint64
	Name string
	Text string
}

// Output is what the machine wants done since the last call of [Ledger.Output], in the
// order of the fields: what it acknowledges in Frames counts as applied.
type Output struct {
	Definitions []Definition // of peers
	Chunks      []Chunk      // of a donor, to be merged
	Charges     []Charge
	Records     []RecordNews
	Frames      []Frame
	Wants       []Want   // of newcomers, to be answered by Serve
	Redial      []uint64 // drop the stream to these incarnations and dial again
	Notes       []Note   // for the log of the node
}

// Frame is bytes for one peer: Data, and Body after it, which frames for several peers
// may share. Nobody changes them any more.
type Frame struct {
	To   uint64 // incarnation
	Data []byte
	Body []byte // of what carries one, else nil
}

// Bytes is the frame in one piece.
func (f Frame) Bytes() []byte {
	if f.Body == nil {
		return f.Data
	}
	return slices.Concat(f.Data, f.Body)
}

// Note is something an operator should know.
type Note struct {
	Peer uint64 // incarnation; 0: any
	Text string
}
