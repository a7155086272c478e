package gossip

import (
	"github.com/stint-go/stint/internal/saturate"
)

// The result of applying updates depends on their order and on when they are applied. Of two
// copies of a key that include the same updates, the one that applied them as they happened is
// right. Each node therefore tracks the keys for which it did not.

// doubtLevel ranks the copies of a key. The lower level wins.
type doubtLevel uint8

const (
	doubtNone            doubtLevel = iota
	doubtCrossed                    // a prompt update may have crossed a change of the key's definition
	doubtRestored                   // read from a state file, so changes during the downtime applied late
	doubtRestoredCrossed            // both of the above
	doubtDelayed                    // an update whose order matters was held up
	doubtLate                       // an update was over lateAfter old, or overtook one that it depends on
)

const (
	lateAfter       = 1_000_000_000 // ns; an older update counts as late
	maxJitter       = 50_000_000    // ns; an update that is held up for less counts as prompt
	maxDoubtfulKeys = 512           // per chunk; beyond it, all of the chunk's keys count as late
	doubtTTL        = 3_000_000_000 // ns after the first comparison; the copies have agreed by then
	maxDoubtCopies  = 3             // comparisons of late keys that copy the chunk without knowing that it is better
)

// An originSet has one bit for each of many origins, so it may seem to contain others.
type originSet uint32

const anyOrigin = ^originSet(0)

func originBit(origin uint64) originSet { return 1 << (origin % 32) }

// keyDoubt is the level of one key, and the origins of the updates that caused it.
type keyDoubt struct {
	level   doubtLevel
	origins originSet
}

// doubt holds the levels of one chunk's keys.
type doubt struct {
	level  doubtLevel          // the lowest of any key
	late   map[uint64]keyDoubt // by hash
	slight bool                // for all of late, a sample is accurate enough

	comparisons int   // since the last key was added
	comparedAt  int64 // time of the first of them
}

func (d *doubt) any() bool { return d.level != doubtNone || len(d.late) > 0 }

func (d doubt) anyLate() bool { return d.level == doubtLate || len(d.late) > 0 }

// needsCopy reports whether a comparison should request all keys, because a summary hides small
// differences.
func (d *doubt) needsCopy() bool {
	return len(d.late) > 0 && !d.slight && d.comparisons < maxDoubtCopies
}

// needsCopyOf is needsCopy for a peer whose levels are known. Comparisons with peers that had the
// same doubts may have used up maxDoubtCopies.
func (d *doubt) needsCopyOf(other *doubt) bool {
	for hash := range d.late {
		if !d.slight && other.of(hash) < d.of(hash) {
			return true
		}
	}
	return d.needsCopy()
}

func (d *doubt) of(hash uint64) doubtLevel { return max(d.level, d.late[hash].level) }

// add raises a key's level.
func (d *doubt) add(hash uint64, level doubtLevel, origins originSet) {
	d.comparisons, d.slight = 0, false
	if d.level == doubtRestored {
		level = max(level, doubtRestoredCrossed) // or it would not differ from the other keys
	}
	switch {
	case d.level == doubtLate:
	case len(d.late) >= maxDoubtfulKeys:
		d.level, d.late = doubtLate, nil
	case d.late == nil:
		d.late = map[uint64]keyDoubt{hash: {level, origins}}
	default:
		d.late[hash] = keyDoubt{max(d.late[hash].level, level), d.late[hash].origins | origins}
	}
}

// lower gives each key the lower of its levels here and in other, after the better copy has won.
func (d *doubt) lower(now int64, other *doubt) {
	late := make(map[uint64]keyDoubt)
	floor := min(d.level, other.level)
	for _, listed := range []map[uint64]keyDoubt{d.late, other.late} {
		for hash := range listed {
			if level := min(d.of(hash), other.of(hash)); level > floor {
				late[hash] = keyDoubt{level, d.late[hash].origins | other.late[hash].origins}
			}
		}
	}
	d.level, d.late = floor, late
	if d.comparisons == 0 {
		d.comparedAt = now
	}
	d.comparisons++
}

// markLate records that an update of a key was applied late, and returns the bit of its chunk.
func (r *repairState) markLate(hash uint64, origins originSet) chunkSet {
	r.doubts[ChunkOf(hash)].add(hash, doubtLate, origins)
	return 1 << ChunkOf(hash)
}

// Doubt reports that the caller may have applied origin's update of a key out of order, so that
// [Ledger.Repair] prefers a copy that applied it sooner. heldUp is how much longer than normal the
// update took, in nanoseconds. If slight is set, the doubt is not worth copying the key's chunk
// unless a routine comparison finds a difference.
func (g *Ledger) Doubt(now int64, origin, hash uint64, heldUp int64, slight bool) {
	level := doubtCrossed
	if heldUp > lateAfter {
		level = doubtLate
	} else if heldUp > maxJitter {
		level = doubtDelayed
	}
	g.raiseDoubt(now, origin, hash, level, slight)
}

// Doubted reports whether a key awaits a comparison, and whether that is for more than a prompt update
// that crossed a change of its definition.
func (g *Ledger) Doubted(hash uint64) (doubted, late bool) {
	if g.repair == nil {
		return false, false
	}
	level := g.repair.doubts[ChunkOf(hash)].of(hash)
	return level != doubtNone, level > doubtCrossed
}

func (g *Ledger) raiseDoubt(now int64, origin, hash uint64, level doubtLevel, slight bool) {
	if g.repair == nil {
		return
	}
	d := &g.repair.doubts[ChunkOf(hash)]
	slight = slight && !d.needsCopy()
	d.add(hash, level, originBit(origin))
	d.slight = slight
	g.compareSoon(now, origin, 1<<ChunkOf(hash))
}

// outputMark is a position in the pending [Output].
type outputMark struct{ charges, resets, records, overrides int }

func (g *Ledger) outputMark() outputMark {
	return outputMark{len(g.out.Charges), len(g.out.Resets), len(g.out.Records), len(g.out.Overrides)}
}

// markOutputLate marks the keys of the updates that were output after m, and returns their chunks.
func (g *Ledger) markOutputLate(m outputMark) (chunks chunkSet) {
	for i := m.charges; i < len(g.out.Charges); i++ {
		chunks |= g.repair.markLate(g.out.Charges[i].Hash, originBit(g.out.Charges[i].Origin))
	}
	for _, r := range g.out.Resets[m.resets:] {
		chunks |= g.repair.markLate(r.Hash, originBit(r.Origin))
	}
	for i := m.records; i < len(g.out.Records); i++ {
		if r := &g.out.Records[i].New; r.carriesUsage() {
			chunks |= g.repair.markLate(r.Hash, originBit(r.Writer))
		}
	}
	for _, o := range g.out.Overrides[m.overrides:] {
		chunks |= g.repair.markLate(o.Hash, originBit(o.Writer))
	}
	return chunks
}

// carriesUsage reports whether r counts in the table.
func (r *Record) carriesUsage() bool { return r.Kind == RecordHold && r.Slots() == 0 }

// usageOf reports whether r is a change of usage by origin, rather than one that it relays. Any node
// can clear a hold, and its reset has the usage.
func (r *Record) usageOf(origin uint64) bool {
	return r.Writer == origin && r.carriesUsage() && !(r.Open && r.Cleared())
}

// observeBatch tracks a batch from origin, whose updates were output after m.
func (g *Ledger) observeBatch(now int64, origin uint64, batch span, bodies []body, m outputMark, late bool) {
	if g.repair == nil {
		return
	}
	var usage chunkSet
	for i := m.charges; i < len(g.out.Charges); i++ {
		usage |= chunkBit(g.out.Charges[i].Hash)
	}
	for _, r := range g.out.Resets[m.resets:] {
		usage |= chunkBit(r.Hash)
	}
	g.out.Origin, g.out.Logged = origin, now
	for i := range bodies {
		g.out.Logged = min(g.out.Logged, saturate.Add(bodies[i].first, g.sources[origin].delay.Value()))
		usage |= bodies[i].overrides.chunks()
		for _, r := range bodies[i].records {
			if r.usageOf(origin) {
				usage |= chunkBit(r.Hash)
			}
		}
	}
	if usage != 0 {
		g.noteUsage(origin, batch.to, usage)
		g.sources[origin].usageAt = now
	}
	if x := g.repair.exchange; x != nil {
		for i := m.charges; i < len(g.out.Charges); i++ {
			x.record(origin, batch, g.out.Charges[i].Entry)
		}
		for _, r := range g.out.Resets[m.resets:] {
			x.unsure[r.Hash] = true // the caller may apply only part of its refund
		}
		for _, o := range g.out.Overrides[m.overrides:] {
			g.Adjusted(o.Hash)
		}
	}
	var chunks chunkSet
	if late {
		chunks = g.markOutputLate(m)
		g.noteInterruption(now, g.sources[origin], g.out.Logged)
	}
	if late || now-g.out.Logged > lateAfter/10 {
		for i := range bodies {
			for _, o := range g.unpackOverrides(bodies[i].overrides) { // the conversion of a superseded one was skipped
				if o.Writer != origin || g.overrides.supersedes(o) {
					chunks |= g.repair.markLate(o.Hash, originBit(o.Writer))
				}
			}
		}
	}
	g.setLagging(now, origin, late)
	for i := m.records; i < len(g.out.Records); i++ {
		r := &g.out.Records[i].New
		if relayed := r.Writer != origin && !r.Cleared(); relayed && r.carriesUsage() {
			chunks |= g.repair.markLate(r.Hash, originBit(r.Writer))
		}
	}
	if chunks != 0 {
		g.compareSoon(now, origin, chunks)
	}
}

// Adjusted reports a change of a key's usage that a journal of deltas cannot repeat, such as a conversion.
func (g *Ledger) Adjusted(hash uint64) {
	if g.repair != nil && g.repair.exchange != nil {
		g.repair.exchange.unsure[hash] = true
	}
}

// observeStart tracks a part of a START from origin, whose updates were output after m.
func (g *Ledger) observeStart(now int64, origin uint64, m outputMark) {
	if g.repair == nil {
		return
	}
	s := g.sources[origin]
	s.repair.confirmed = false
	if s.firstStartAt == 0 {
		s.firstStartAt = max(now, 1)
	}
	g.markOutputLate(m)
	var chunks chunkSet
	for c := range g.repair.doubts {
		if g.repair.doubts[c].any() {
			chunks |= 1 << c
		}
	}
	g.compareSoon(now, origin, chunks)
}

// observeOwn tracks the entries of the newest local log record.
func (g *Ledger) observeOwn(entries []Entry) {
	if g.repair == nil {
		return
	}
	var usage chunkSet
	for i := range entries {
		usage |= chunkBit(entries[i].Hash)
	}
	g.noteUsage(g.cfg.Incarnation, g.log.head, usage)
	if x := g.repair.exchange; x != nil {
		for _, e := range entries {
			x.record(g.cfg.Incarnation, span{g.log.head - 1, g.log.head}, e)
		}
	}
}

// expireDoubts trusts the keys for which comparisons have found no better copy.
func (r *repairState) expireDoubts(now int64) {
	for c := range r.doubts {
		if d := &r.doubts[c]; d.comparisons > 0 && now-d.comparedAt >= doubtTTL {
			*d = doubt{}
		}
	}
}
