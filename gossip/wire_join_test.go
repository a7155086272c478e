package gossip

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

var uints = rapid.SliceOfN(rapid.Uint64(), 0, 5)

// joinMessages draws one frame of each kind that a state transfer uses.
var joinMessages = map[string]func(t *rapid.T) (want frame, data []byte){
	"holding": func(t *rapid.T) (frame, []byte) {
		m := holding{rapid.Uint64().Draw(t, "from"), rapid.Int64().Draw(t, "sent")}
		h := drawHeader(t, kindHolding)
		return frame{header: h, holding: &m, sent: m.Sent}, encodeFrame(h, &m)
	},
	"want": func(t *rapid.T) (frame, []byte) {
		m := want{rapid.Uint64().Draw(t, "request"), rapid.IntRange(0, Chunks-1).Draw(t, "chunk"), smallInts.Draw(t, "have"), rapid.Bool().Draw(t, "again"), uints.Draw(t, "holders")}
		h := drawHeader(t, kindWant)
		return frame{header: h, want: &m}, encodeFrame(h, &m)
	},
	"chunk": func(t *rapid.T) (frame, []byte) {
		numbers := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) originSeq {
			return originSeq{rapid.Uint64().Draw(t, "origin"), seqNum{seqKnown, rapid.Uint64().Draw(t, "n")}, rapid.Int64().Draw(t, "silent")}
		}), 0, 4)
		parts, to := rapid.IntRange(1, 1<<20).Draw(t, "parts"), rapid.IntRange(1, Chunks).Draw(t, "to")
		m := chunk{rapid.Uint64().Draw(t, "request"), rapid.IntRange(0, to-1).Draw(t, "from"), to, rapid.IntRange(0, parts-1).Draw(t, "part"), parts,
			rapid.Int64().Draw(t, "sent"), rapid.Int64().Draw(t, "snapshotAt"), numbers.Draw(t, "vector"), rapid.Int64().Draw(t, "wall")}
		h, body := drawHeader(t, kindChunk), rapid.SliceOfN(rapid.Byte(), 0, 300).Draw(t, "body")
		return frame{header: h, chunk: &m, body: body, sent: m.Sent}, encodeChunk(h, &m, body)
	},
	"refused": func(t *rapid.T) (frame, []byte) {
		m := refused{rapid.Uint64().Draw(t, "request"), rapid.Bool().Draw(t, "joining"), uints.Draw(t, "missing"), rapid.Int64().Draw(t, "sent")}
		h := drawHeader(t, kindRefused)
		return frame{header: h, refused: &m, sent: m.Sent}, encodeFrame(h, &m)
	},
}

// encodeChunk returns a complete CHUNK frame.
func encodeChunk(h header, m *chunk, body []byte) []byte {
	return slices.Concat(encodeFramePrefix(h, m, body), body)
}

// normalizeJoin sets the empty slices of a state transfer's frame to nil, for comparison.
func normalizeJoin(f frame) frame {
	switch {
	case f.want != nil:
		m := *f.want
		m.Holders = append([]uint64(nil), m.Holders...)
		f.want = &m
	case f.chunk != nil:
		m := *f.chunk
		m.Numbers = append([]originSeq(nil), m.Numbers...)
		f.chunk = &m
	case f.refused != nil:
		m := *f.refused
		m.Missing = append([]uint64(nil), m.Missing...)
		f.refused = &m
	}
	return f
}

// joinSamples returns a valid frame of each kind that a state transfer uses, and then a body of rows.
func joinSamples() [][]byte {
	h := header{origin: 1, peer: 2, session: 1, nonce: 1 << 63}
	headerOf := func(kind uint8) header { h := h; h.kind = kind; return h }
	body := rowBody()
	return [][]byte{
		encodeFrame(headerOf(kindHolding), &holding{From: 3, Sent: 5}),
		encodeFrame(headerOf(kindWant), &want{Request: 1, Chunk: 63, Have: 2, Again: true, Holders: []uint64{1, 1 << 63}}),
		encodeChunk(headerOf(kindChunk), &chunk{Request: 1, From: 0, To: Chunks, Part: 0, Parts: 1, Sent: 5, SnapshotAt: sampleSnapshotAt, Numbers: []originSeq{
			{origin: 1, seqNum: seqNum{seqKnown, 3}},
			{origin: 9, seqNum: seqNum{seqKnown, 1}, silent: 1 << 40},
		}, Wall: 7}, body),
		encodeFrame(headerOf(kindRefused), &refused{Request: 1, Joining: true, Missing: []uint64{3}, Sent: 5}),
		body,
	}
}

// sampleSnapshotAt is the time of the snapshot in joinSamples and rowBody.
const sampleSnapshotAt = 4

// rowBody returns a chunk's body with a definition, holds, and rows of every shape.
func rowBody() []byte {
	var holds []Held
	for i, r := range someRecords()[:2] {
		holds = append(holds, Held{*r, int64(i) - 1})
	}
	return encodeRows(sampleSnapshotAt, []Definition{{ID: 1, Name: "api", Text: "10/s"}}, someRows(30), holds, 1<<20)[0]
}

// A state transfer's frame or body is an error if it is truncated at any byte.
func TestTruncatedJoinFramesAreRejected(t *testing.T) {
	samples := joinSamples()
	for i, data := range samples {
		decode := func(data []byte) error { _, err := decodeFrame(data); return err }
		if i == len(samples)-1 {
			decode = func(data []byte) error { return decodeRows(data, sampleSnapshotAt, &Chunk{}) }
		}
		if err := decode(data); err != nil {
			t.Errorf("sample %d: %v", i, err)
		}
		for end := range data {
			if err := decode(data[:end]); err == nil {
				t.Errorf("sample %d: decoded the first %d of %d bytes, want an error", i, end, len(data))
			}
		}
	}
}

// A CHUNK or WANT whose chunks or parts are out of range is an error.
func TestInvalidJoinFramesAreRejected(t *testing.T) {
	h := header{kind: kindChunk, origin: 1, peer: 2, session: 1, nonce: 1}
	body := []byte{0x94, 0x90, 0x90, 0x90, 0xc4, 0} // no definitions, rows, holds or counted events
	for name, m := range map[string]chunk{
		"empty range":       {From: 3, To: 3, Parts: 1},
		"reversed range":    {From: 3, To: 2, Parts: 1},
		"too many chunks":   {From: 3, To: Chunks + 1, Parts: 1},
		"no part":           {From: 3, To: 4},
		"part out of range": {From: 3, To: 4, Part: 1, Parts: 1},
	} {
		if _, err := decodeFrame(encodeChunk(h, &m, body)); err == nil {
			t.Errorf("CHUNK, %s: got no error, want one", name)
		}
	}

	h.kind = kindWant
	if _, err := decodeFrame(encodeFrame(h, &want{Chunk: Chunks})); err == nil {
		t.Error("decoded a WANT for a chunk out of range, want an error")
	}
}
