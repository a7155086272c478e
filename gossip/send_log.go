package gossip

import (
	"slices"

	"github.com/stint-go/stint/internal/saturate"
)

// segment is the drains (from, to] of the log, as one: at most one entry for a key or a
// window of it, and at most one mention of a record, which is told as it stands when it
// is told.
type segment struct {
	from, to uint64
	first    int64 // when its oldest news became urgent, or was drained; the end of time if it has none but definitions
	last     int64 // when its newest drain was cut
	entries  []Entry
	defs     []Definition
	records  []RecordKey
	index    map[entryKey]int32     // of entries of no window; nil until something was merged
	windows  map[windowKey]int32    // of the others; nil likewise
	named    map[RecordKey]struct{} // records; nil likewise
	pruned   int                    // entries that were left when last looked for expired ones
	parts    [][]byte               // encoded, while a batch of it may be sent
}

// entryKey is what entries are about, and windowKey what those of windows are: the
// former is half as large, and quicker to find.
type (
	entryKey  struct{ limit, hash uint64 }
	windowKey struct {
		entryKey
		start, per int64
	}
)

func (e *Entry) key() entryKey { return entryKey{e.Limit, e.Hash} }

func (e *Entry) window() windowKey { return windowKey{e.key(), e.Start, e.Per} }

// log is what this node has spent, from the oldest drain that a cursor may still ask
// for. Segments are adjacent: each starts where the one before it ends.
type log struct {
	compose  func(a, b Entry) Entry
	expired  func(e Entry) bool // may be nil
	stale    func(e Entry) bool // may be nil
	aged     uint64             // drains up to this are lacked by peers long dead alone
	forgiven int64              // events of entries that were stale
	head     uint64             // number of the newest drain
	told     uint64             // number of the newest drain that was sent to anyone
	cutAt    int64              // when the newest drain was
	prunedAt int64              // when all segments were last
	segments []*segment
	bytes    int
	defs     []Definition // live ones, sorted by ID
}

// base is the number before the oldest drain that is still here.
func (lg *log) base() uint64 {
	if len(lg.segments) == 0 {
		return lg.head
	}
	return lg.segments[0].from
}

// append puts one drain into the log: s, which is cut now.
func (lg *log) append(now int64, s *segment) {
	s.from, s.to, s.last = lg.head, lg.head+1, now
	lg.head++
	lg.cutAt = now
	lg.segments = append(lg.segments, s)
	lg.bytes += s.size()
}

// define keeps d as the live definition of its ID and reports whether it was news.
func (lg *log) define(d Definition) bool {
	i, found := slices.BinarySearchFunc(lg.defs, d.ID, func(d Definition, id uint64) int { return order(d.ID, id) })
	switch {
	case !found:
		lg.defs = slices.Insert(lg.defs, i, d)
	case lg.defs[i] == d:
		return false
	default:
		lg.defs[i] = d
	}
	return true
}

// after is the segment that continues a cursor, nil at the head.
func (lg *log) after(cursor uint64) *segment {
	if i := lg.find(cursor); i < len(lg.segments) {
		return lg.segments[i]
	}
	return nil
}

// find is the index of the first segment with from ≥ n.
func (lg *log) find(n uint64) int {
	i, _ := slices.BinarySearchFunc(lg.segments, n, func(s *segment, n uint64) int { return order(s.from, n) })
	return i
}

// boundary is the least number ≥ n at which a cursor can stand.
func (lg *log) boundary(n uint64) uint64 {
	if s := lg.after(n); s != nil {
		return s.from
	}
	return lg.head
}

func (lg *log) entriesAfter(cursor uint64) (n int) {
	for _, s := range lg.segments[lg.find(cursor):] {
		n += len(s.entries)
	}
	return n
}

// keeping is what the log keeps that no cursor asks for.
type keeping uint8

const (
	nothing keeping = iota
	allOfIt         // all drains, of which some may be one
	asItIs          // and that each by itself
)

// compact drops what every link has acknowledged and merges neighbours that no cursor
// and no end of an unacknowledged batch separates. (Such an end stays a boundary until
// the peer has stated its number: it may have applied the batch, and a batch that
// covers the same drains and more would then be dropped or doubled.)
//
// What a hold covers is kept as it is, and so is all while keep says so, or while a member
// that was just seen has not said what it has: rule 10.
func (lg *log) compact(links []*link, keep keeping) {
	least := lg.head
	if keep != nothing {
		least = lg.base()
	}
	if lg.aged = least; keep == nothing {
		lg.aged = lg.head
	}
	for _, l := range links {
		if least = min(least, l.cursor); !l.long {
			lg.aged = min(lg.aged, l.cursor)
		}
	}
	drop := 0
	for drop < len(lg.segments) && lg.segments[drop].to <= least {
		lg.bytes -= lg.segments[drop].size()
		drop++
	}
	lg.segments = slices.Delete(lg.segments, 0, drop)
	if keep == asItIs || slices.ContainsFunc(links, (*link).pins) {
		return
	}
	for i := 0; i+1 < len(lg.segments); {
		if separated(links, lg.segments[i].to) {
			i++
			continue
		}
		a, b := lg.segments[i], lg.segments[i+1]
		lg.bytes -= a.size() + b.size()
		lg.segments[i] = lg.merge(a, b)
		lg.bytes += lg.segments[i].size()
		lg.segments = slices.Delete(lg.segments, i+1, i+2)
	}
}

func separated(links []*link, n uint64) bool {
	for _, l := range links {
		if l.cursor == n || l.sentTo(n) || slices.Contains(l.marks, n) {
			return true
		}
	}
	return false
}

func order(a, b uint64) int {
	switch {
	case a < b:
		return -1
	case a > b:
		return 1
	}
	return 0
}

// merge is a and then b, in the larger of the two.
func (lg *log) merge(a, b *segment) *segment {
	into, from, swap := a, b, false
	if len(a.entries) < len(b.entries) {
		into, from, swap = b, a, true
	}
	lg.mergeEntries(into, from, swap)
	into.mergeRecords(from)
	into.first, into.last = min(a.first, b.first), max(a.last, b.last)
	into.defs = mergeDefs(a.defs, b.defs)
	into.from, into.to, into.parts = a.from, b.to, nil
	if len(into.entries) >= 2*max(into.pruned, 16) {
		lg.pruneSegment(into)
	}
	return into
}

// mergeEntries adds those of from; earlier says that they were spent before.
func (lg *log) mergeEntries(into, from *segment, earlier bool) {
	if into.index == nil && len(from.entries) > 0 {
		into.index = make(map[entryKey]int32, len(into.entries)+len(from.entries))
		into.windows = make(map[windowKey]int32)
		for i := range into.entries {
			into.note(&into.entries[i], int32(i))
		}
	}
	for i := range from.entries {
		e := &from.entries[i]
		j, ok := into.find(e)
		switch {
		case !ok:
			into.note(e, int32(len(into.entries)))
			into.entries = append(into.entries, *e)
		case e.Per != 0:
			into.entries[j].N = saturate.Add(into.entries[j].N, e.N)
		case earlier:
			into.entries[j] = lg.compose(*e, into.entries[j])
		default:
			into.entries[j] = lg.compose(into.entries[j], *e)
		}
	}
}

// find is where the segment has an entry about the same as e.
func (s *segment) find(e *Entry) (i int32, ok bool) {
	if e.Per == 0 {
		i, ok = s.index[e.key()]
	} else {
		i, ok = s.windows[e.window()]
	}
	return i, ok
}

func (s *segment) note(e *Entry, i int32) {
	if e.Per == 0 {
		s.index[e.key()] = i
	} else {
		s.windows[e.window()] = i
	}
}

func (s *segment) mergeRecords(from *segment) {
	if len(from.records) == 0 {
		return
	}
	if s.named == nil {
		s.named = make(map[RecordKey]struct{}, len(s.records)+len(from.records))
		for _, k := range s.records {
			s.named[k] = struct{}{}
		}
	}
	for _, k := range from.records {
		if _, ok := s.named[k]; !ok {
			s.named[k] = struct{}{}
			s.records = append(s.records, k)
		}
	}
}

// mergeDefs keeps the later definition of each ID, in order of first appearance.
func mergeDefs(a, b []Definition) []Definition {
	switch {
	case len(b) == 0:
		return a
	case len(a) == 0:
		return b
	}
	merged := slices.Clone(a)
	at := make(map[uint64]int, len(a)+len(b))
	for i, d := range a {
		at[d.ID] = i
	}
	for _, d := range b {
		if i, known := at[d.ID]; known {
			merged[i] = d
			continue
		}
		at[d.ID] = len(merged)
		merged = append(merged, d)
	}
	return merged
}

// prune drops from all segments what has expired, before anything else is given up. It
// looks at all entries, so it does so once a second at most.
func (lg *log) prune() {
	const second = 1_000_000_000
	if lg.prunedAt != 0 && lg.cutAt-lg.prunedAt < second {
		return
	}
	lg.prunedAt = max(lg.cutAt, 1)
	for _, s := range lg.segments {
		lg.bytes -= s.size()
		lg.pruneSegment(s)
		lg.bytes += s.size()
	}
}

// pruneSegment drops the entries that matter to nobody any more: those that have
// expired, amounts of a window that come to nothing, and what is stale where only peers
// long dead lack it. (A run of a bucket that comes to nothing may still matter, see
// bucket.Run.) A segment's bodies, once made, stay.
func (lg *log) pruneSegment(s *segment) {
	n := len(s.entries)
	stale := lg.stale != nil && s.to <= lg.aged
	s.entries = slices.DeleteFunc(s.entries, func(e Entry) bool {
		switch {
		case e.Per != 0 && e.N == 0, lg.expired != nil && lg.expired(e):
			return true
		case stale && lg.stale(e):
			lg.forgiven = saturate.Add(lg.forgiven, max(e.N, 0))
			return true
		}
		return false
	})
	if len(s.entries) < n {
		s.index, s.windows = nil, nil
		if len(s.entries) <= cap(s.entries)/2 {
			s.entries = slices.Clone(s.entries)
		}
	}
	s.pruned = len(s.entries)
}

// size is a segment's memory in bytes, about.
func (s *segment) size() int {
	n := 160 + 40*cap(s.entries) + 24*len(s.index) + 40*len(s.windows) + 64*len(s.defs) + 40*cap(s.records) + 48*len(s.named)
	for _, p := range s.parts {
		n += len(p)
	}
	return n
}
