package gossip

import (
	"bytes"
	"maps"
	"slices"
)

// compare is a running node's request for the chunks [From, To). The response is a CHUNK.
type compare struct {
	Request  uint64
	From, To int
	Have     int  // as in want
	Again    bool // as in want
	Whole    bool // all keys and the whole coverage are requested
	Digest   uint64
	Numbers  []originSeq // for the donor to reach first
	Summary  []byte      // from Replica.Summarize
}

// invite asks a peer to compare chunks with the origin's.
type invite struct {
	Chunks chunkSet
	Sent   int64
}

func (m *compare) encode(e *encoder) {
	e.fields(9)
	e.uint(m.Request, uint64(m.From), uint64(m.To), uint64(m.Have))
	e.bool(m.Again)
	e.bool(m.Whole)
	e.uint(m.Digest)
	e.originSeqs(m.Numbers)
	e.bin(append([]byte{}, m.Summary...))
}

func (d *decoder) compare() *compare {
	m := &compare{
		Request: d.uint(), From: d.small(), To: d.small(), Have: d.small(), Again: d.bool(), Whole: d.bool(),
		Digest: d.uint(), Numbers: d.originSeqs(), Summary: bytes.Clone(d.bin()),
	}
	if m.From >= m.To || m.To > Chunks {
		d.fail("range")
	}
	return m
}

func (m *invite) encode(e *encoder) {
	e.fields(2)
	e.uint(uint64(m.Chunks))
	e.int(m.Sent)
}

// provenance accompanies the applied numbers of a snapshot, in a CHUNK or a state file.
//
//	[merges, importedAt, abridged, uniform, [[origin, lastUsage, live, [from, to…]]…], [[chunk, level, [hash, lateKey…]]…], detail]
type provenance struct {
	coverage
	abridged bool    // only live origins are listed, because the request's digest matched
	uniform  bool    // see repairer.uniform; only in response to COMPARE
	doubts   []doubt // one for each chunk of the snapshot
	detail   []byte  // from Replica.Snapshot or, in a state file, a batch body of postponed usage
	imported bool    // the snapshot came from a version that writes no provenance
}

// lateKey follows the hash of each late key. Release 0.3.0 reads it as a set of all origins, and a level.
const lateKey = 0xffff_ffff<<8 | uint64(doubtLate)

func (h *provenance) encode() []byte {
	e := newEncoder(header{})
	e.array(7)
	e.uint(h.merges)
	e.int(h.importedAt)
	e.bool(h.abridged)
	e.bool(h.uniform)
	e.array(len(h.origins))
	for _, origin := range slices.Sorted(maps.Keys(h.origins)) {
		k := h.origins[origin]
		e.array(4)
		e.uint(origin, k.lastUsage)
		e.bool(k.live)
		e.array(2 * len(k.missing))
		for _, gap := range k.missing {
			e.uint(gap.from, gap.to)
		}
	}
	var doubtful []int
	for i := range h.doubts {
		if h.doubts[i].any() {
			doubtful = append(doubtful, i)
		}
	}
	e.array(len(doubtful))
	for _, i := range doubtful {
		e.array(3)
		e.uint(uint64(i), uint64(h.doubts[i].level))
		late := h.doubts[i].late
		e.array(2 * len(late))
		for _, hash := range slices.Sorted(maps.Keys(late)) {
			e.uint(hash, lateKey)
		}
	}
	e.bin(append([]byte{}, h.detail...))
	return e.bytes()
}

// decodeProvenance returns the provenance of a snapshot of the given number of chunks, taken at the
// cluster time wall. Without data, every log record is assumed to be included and to have usage.
func decodeProvenance(data []byte, numbers []originSeq, chunks int, wall int64) (*provenance, error) {
	h := &provenance{coverage: coverage{origins: make(map[uint64]seqSet, len(numbers))}, doubts: make([]doubt, chunks)}
	for _, n := range numbers {
		h.origins[n.origin] = seqSet{applied: n.N, lastUsage: n.N, silent: n.silent}
	}
	if len(data) == 0 {
		h.imported, h.importedAt = true, max(wall, 1)
		return h, nil
	}
	d := newDecoder(data)
	if d.array(1) < 7 {
		d.fail("provenance")
	}
	h.merges, h.importedAt, h.abridged, h.uniform = d.uint(), d.int(), d.bool(), d.bool()
	for n := d.array(5); n > 0 && d.err == nil; n-- {
		d.seqSet(h.origins)
	}
	for n := d.array(4); n > 0 && d.err == nil; n-- {
		fields, i, level, keys := d.array(1), d.small(), d.uint(), d.uints()
		d.skip(fields - 3)
		if i >= chunks || len(keys)%2 != 0 {
			d.fail("range")
			break
		}
		if level != uint64(doubtNone) && level != uint64(doubtRestored) {
			level = uint64(doubtLate)
		}
		h.doubts[i].level = doubtLevel(level)
		for key := range slices.Chunk(keys, 2) {
			h.doubts[i].add(key[0])
		}
	}
	h.detail = d.bin()
	return h, d.err
}

// seqSet completes the set of one origin.
func (d *decoder) seqSet(origins map[uint64]seqSet) {
	fields, origin, lastUsage, live, ends := d.array(1), d.uint(), d.uint(), d.bool(), d.uints()
	d.skip(fields - 4)
	k, listed := origins[origin]
	if !listed {
		return // a state file lists only the most recent origins
	}
	if len(ends)%2 != 0 || len(ends) > 2*maxMissing || !slices.IsSorted(append(ends, k.applied)) {
		d.fail("gaps")
		return
	}
	k.lastUsage, k.live, k.missing = min(lastUsage, k.applied), live, nil
	for i := 0; i < len(ends); i += 2 {
		k.missing = append(k.missing, span{ends[i], ends[i+1]})
	}
	origins[origin] = k
}

// appendProvenanceBodies adds a provenance and a [Chunk.Basis] to the bodies of a CHUNK, splitting the
// basis so that each body has about maxBytes at most. Older nodes skip the fields. empty is a body without rows.
func appendProvenanceBodies(bodies [][]byte, empty, provenance, basis []byte, maxBytes int) [][]byte {
	body := empty
	if len(bodies) == 1 && len(bodies[0])+len(provenance)+len(basis) < 1<<16 { // one frame for a routine comparison
		bodies, body = nil, bodies[0]
	}
	for len(provenance) > 0 || len(basis) > 0 {
		n := min(len(basis), max(maxBytes-len(body)-len(provenance), 1))
		e := newEncoder(header{})
		// body is an array of four fields, whose header takes one byte. They become the first four of seven.
		e.array(7)
		e.buf.Write(body[1:])
		e.bin([]byte{}) // overrides
		e.bin(provenance)
		e.bin(append([]byte{}, basis[:n]...))
		bodies = append(bodies, e.bytes())
		body, provenance, basis = empty, []byte{}, basis[n:]
	}
	return bodies
}
