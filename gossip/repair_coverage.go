package gossip

import (
	"maps"
	"math"
	"math/bits"
	"slices"
)

// coverage describes which log records a chunk includes. Comparing two of them tells which copy
// of the chunk is complete.
type coverage struct {
	claims map[uint64]claim // by origin
	lineage
}

// lineage records where a chunk's usage may differ from what its claims say.
type lineage struct {
	merges uint64 // times that it was merged by maximum, which can lose usage and undo refunds

	// importedAt is the cluster time of the newest ancestor that came from a version without
	// repair, or 0. Such a version forgets departed origins and does not report what it missed.
	importedAt int64
}

// claim is the part of one origin's log that a chunk includes.
type claim struct {
	applied   uint64
	missing   []span // skipped log records up to applied; sorted, disjoint and immutable
	lastUsage uint64 // no included log record after this changes any usage
	live      bool   // the origin is delivering its log to this node
	silent    int64  // ns since the last frame from the origin

	byChunk []uint64 // lastUsage for each chunk from first on; nil if unknown
	first   int
}

// in returns c for a single chunk.
func (c claim) in(chunk int) claim {
	if i := chunk - c.first; 0 <= i && i < len(c.byChunk) {
		c.lastUsage = min(c.lastUsage, c.byChunk[i])
	}
	c.byChunk = nil
	return c
}

// maxMissing bounds the gaps in one claim. Further gaps are joined, so the claim errs low.
const maxMissing = 8

// absent returns the log records that c does not include.
func (c claim) absent() []span {
	return append(slices.Clip(c.missing), span{c.applied, math.MaxUint64})
}

// exceeds reports whether c includes usage that other lacks.
func (c claim) exceeds(other claim) bool {
	lacking := intersect(other.absent(), []span{{0, min(c.applied, c.lastUsage)}})
	return unionSize(lacking) > unionSize(intersect(lacking, c.missing))
}

// union returns the claim to the log records of both c and other.
func (c claim) union(other claim) claim {
	absent := intersect(c.absent(), other.absent())
	c.applied, c.lastUsage = max(c.applied, other.applied), max(c.lastUsage, other.lastUsage)
	c.missing, c.byChunk = nil, nil
	for _, gap := range intersect(absent, []span{{0, c.applied}}) {
		c.missing = withGap(c.missing, gap)
	}
	return c
}

// intersect returns the log records that are in both sorted lists.
func intersect(a, b []span) (both []span) {
	for _, s := range a {
		for _, t := range b {
			if from, to := max(s.from, t.from), min(s.to, t.to); from < to {
				both = append(both, span{from, to})
			}
		}
	}
	return both
}

// withGap returns a copy of gaps with a later gap added.
func withGap(gaps []span, gap span) []span {
	gaps = slices.Clone(gaps)
	last := len(gaps) - 1
	if last < 0 || gaps[last].to < gap.from && len(gaps) < maxMissing {
		return append(gaps, gap)
	}
	gaps[last].to = max(gaps[last].to, gap.to)
	return gaps
}

// chunkHistory is the part of a chunk's coverage that its applied numbers do not show.
type chunkHistory struct {
	missing map[uint64][]span // by origin
	lineage
}

func (h *chunkHistory) setMissing(origin uint64, gaps []span) {
	if len(gaps) == 0 {
		delete(h.missing, origin)
		return
	}
	if h.missing == nil {
		h.missing = make(map[uint64][]span)
	}
	h.missing[origin] = gaps
}

// coverage returns the current coverage of a chunk.
func (g *Ledger) coverage(now int64, chunk int) coverage {
	h := &g.repair.chunks[chunk]
	c := coverage{claims: make(map[uint64]claim, len(g.sources)+1), lineage: h.lineage}
	for _, n := range g.vector(now, chunk) {
		c.claims[n.origin] = claim{
			applied: n.N, missing: h.missing[n.origin], lastUsage: min(g.lastUsage(n.origin), n.N),
			live: g.delivering(now, n.origin), silent: n.silent,
		}
	}
	return c
}

// coverageByChunk is coverage for the alike chunks [from, to), with claim.byChunk.
func (g *Ledger) coverageByChunk(now int64, from, to int) coverage {
	c := g.coverage(now, from)
	for origin, k := range c.claims {
		if u := g.repair.usage[origin]; u != nil {
			k.byChunk, k.first = u.byChunk[from:to], from
			c.claims[origin] = k
		}
	}
	return c
}

// delivering reports whether origin's new log records reach this node. The end of a partition can
// bring old frames from an origin that has left.
func (g *Ledger) delivering(now int64, origin uint64) bool {
	s := g.sources[origin]
	if s == nil {
		return origin == g.cfg.Incarnation
	}
	return s.started && !s.left && now-s.lastSent < g.cfg.Keepalive+g.cfg.Timeout && !g.gone(origin)
}

// sameHistoryRun returns how many of the n chunks that start at chunk have the same history.
func (g *Ledger) sameHistoryRun(chunk, n int) int {
	if g.repair == nil {
		return n
	}
	first := &g.repair.chunks[chunk]
	for i := 1; i < n; i++ {
		h := &g.repair.chunks[chunk+i]
		if h.lineage != first.lineage || !maps.EqualFunc(h.missing, first.missing, slices.Equal) {
			return i
		}
	}
	return n
}

// digest is equal on nodes whose coverage differs only by updates in flight.
func (g *Ledger) digest(c coverage) uint64 {
	sum := mix(0, c.merges, uint64(c.importedAt))
	for origin, k := range c.claims {
		if !k.live && (k.lastUsage == 0 || k.silent > min(g.repair.horizon, g.cfg.MaxMemory)) {
			continue
		}
		h := mix(0, origin)
		if !k.live {
			h = mix(h, k.applied)
		}
		for _, gap := range k.missing {
			h = mix(h, gap.from, gap.to)
		}
		sum ^= h
	}
	return sum
}

// mix adds values to the hash h. It is part of the protocol.
func mix(h uint64, values ...uint64) uint64 {
	for _, v := range values {
		h = (h ^ v) * 0x9e3779b97f4a7c15
		h ^= h >> 32
	}
	return h
}

// surplus reports whether c includes usage that other lacks, and whether some of that comes from
// an origin that may still deliver it. It ignores origins silent for longer than horizon.
func (c coverage) surplus(other coverage, horizon int64) (found, deliverable bool) {
	for origin, k := range c.claims {
		if o := other.claims[origin]; k.silent <= horizon && k.exceeds(o) {
			found = true
			deliverable = deliverable || k.live && k.lastUsage > o.applied
		}
	}
	return found, deliverable
}

// exceeding returns the origins of which c includes usage that other lacks, and which of the chunks
// [from, to) may have that usage.
func (c coverage) exceeding(other coverage, from, to int) (origins originSet, chunks chunkSet) {
	if c.lineage != other.lineage {
		chunks = allChunks
	}
	for origin, k := range c.claims {
		o := other.claims[origin]
		if !k.exceeds(o) {
			continue
		}
		origins |= originBit(origin)
		for chunk := from; chunk < to; chunk++ {
			if k.in(chunk).exceeds(o) {
				chunks |= 1 << chunk
			}
		}
	}
	return origins, chunks
}

// extendCoverage records that the chunks [from, to), which had the coverage ours, now include
// theirs too.
func (g *Ledger) extendCoverage(now int64, from, to int, ours, theirs coverage, l lineage) {
	for origin, k := range theirs.claims {
		if origin == g.cfg.Incarnation || g.sources[origin] == nil && len(g.sources) >= maxSources {
			continue
		}
		before := ours.claims[origin]
		after := before.union(k)
		if k.live && k.lastUsage <= before.applied { // the origin can still resume at our number
			after.applied, after.missing = before.applied, intersect(after.missing, []span{{0, before.applied}})
		}
		if after.applied == 0 {
			continue
		}
		s := g.ensureSource(now, originSeq{origin: origin, silent: k.silent})
		for c := from; c < to; c++ {
			g.noteClaim(origin, k, c)
			g.repair.chunks[c].setMissing(origin, after.missing)
			if after.applied > before.applied {
				s.applied.set(c, seqNum{seqKnown, after.applied})
			}
		}
		if after.applied > before.applied {
			s.applied.pack()
			s.close() // the origin learns the new numbers in its next session
		}
	}
	for c := from; c < to; c++ {
		g.repair.chunks[c].lineage = l
	}
}

// usageMarks are the last log records of one origin that change usage.
type usageMarks struct {
	last    uint64
	byChunk [Chunks]uint64
}

// lastUsage returns claim.lastUsage for all chunks.
func (g *Ledger) lastUsage(origin uint64) uint64 {
	if u := g.repair.usage[origin]; u != nil {
		return u.last
	}
	return 0
}

// noteUsage records that origin's log record n changes usage in the given chunks.
func (g *Ledger) noteUsage(origin, n uint64, chunks chunkSet) {
	if g.repair == nil || n == 0 {
		return
	}
	u := g.repair.usage[origin]
	if u == nil {
		u = new(usageMarks)
		g.repair.usage[origin] = u
	}
	for u.last = max(u.last, n); chunks != 0; chunks &= chunks - 1 {
		c := bits.TrailingZeros64(uint64(chunks))
		u.byChunk[c] = max(u.byChunk[c], n)
	}
}

// noteClaim records that a chunk includes the usage of k.
func (g *Ledger) noteClaim(origin uint64, k claim, chunk int) {
	g.noteUsage(origin, k.lastUsage, 0)
	g.noteUsage(origin, k.in(chunk).lastUsage, 1<<chunk)
}

// noteSkipped records that the chunks whose number is at least from are about to skip ahead to
// starts. Those that have reached the origin's last usage lose nothing.
func (g *Ledger) noteSkipped(now int64, origin uint64, s *source, from, lastUsage uint64, starts ...uint64) {
	if g.repair == nil {
		return
	}
	for c := range Chunks {
		if gap := (span{s.applied.at(c).N, startOf(starts, c)}); from <= gap.from && gap.from < min(gap.to, lastUsage) {
			h := &g.repair.chunks[c]
			h.setMissing(origin, withGap(h.missing[origin], gap))
			g.compareSoon(now, origin, 1<<c)
		}
	}
}

// forgetOrigin drops all that is known about an origin.
func (g *Ledger) forgetOrigin(origin uint64) {
	delete(g.sources, origin)
	g.sourceLimitLogged = false
	if g.repair == nil {
		return
	}
	delete(g.repair.usage, origin)
	for c := range g.repair.chunks {
		g.repair.chunks[c].setMissing(origin, nil)
	}
}

// setHorizon excludes the oldest of many origins from comparisons, well before any node forgets
// them.
func (g *Ledger) setHorizon(now int64) {
	g.repair.horizon = math.MaxInt64
	if len(g.sources) <= maxSilent/2 {
		return
	}
	silences := make([]int64, 0, len(g.sources))
	for _, s := range g.sources {
		silences = append(silences, now-s.receivedAt)
	}
	slices.Sort(silences)
	g.repair.horizon = max(silences[maxSilent/2], g.cfg.PartitionMemory)
}
