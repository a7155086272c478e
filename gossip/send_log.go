package gossip

import (
	"slices"

	"github.com/stint-go/stint/internal/saturate"
)

// segment is the log records (from, to] merged together. It has at most one entry per key, or
// per key and window. It refers to holds and bans by key, so their latest version is sent.
type segment struct {
	from, to  uint64
	first     int64 // when its oldest update became urgent or was flushed; MaxInt64 if only definitions
	last      int64 // time of its latest flush
	entries   []Entry
	resets    resetList
	defs      []Definition
	records   []RecordKey
	index     map[entryKey]int32     // positions of non-window entries; nil until the first merge
	windows   map[windowKey]int32    // positions of window entries; nil until the first merge
	recordSet map[RecordKey]struct{} // index of records; nil until the first merge
	pruned    int                    // len(entries) after the last pruning
	parts     [][]byte               // cached encoding
}

// entryKey identifies a non-window entry and windowKey a window entry. They are separate
// because the smaller key is faster to look up.
type (
	entryKey  struct{ limit, hash uint64 }
	windowKey struct {
		entryKey
		start, per int64
	}
)

func (e *Entry) key() entryKey { return entryKey{e.Limit, e.Hash} }

func (e *Entry) window() windowKey { return windowKey{e.key(), e.Start, e.Per} }

// log is this node's replication log, from the oldest log record that a peer may still need.
// Each segment starts where the previous one ends.
type log struct {
	compose   func(a, b Entry) Entry
	expired   func(e Entry) bool // may be nil
	stale     func(e Entry) bool // may be nil
	aged      uint64             // only long-dead peers lack the log records up to this
	discarded int64              // events in entries dropped as stale
	head      uint64             // sequence number of the newest log record
	sent      uint64             // highest sequence number sent to any peer
	flushedAt int64              // time of the latest append
	prunedAt  int64              // when prune last ran
	segments  []*segment
	bytes     int
	defs      []Definition // current definitions, sorted by ID
}

// base returns the sequence number just before the oldest retained log record.
func (lg *log) base() uint64 {
	if len(lg.segments) == 0 {
		return lg.head
	}
	return lg.segments[0].from
}

// append adds s as one log record flushed at now.
func (lg *log) append(now int64, s *segment) {
	s.from, s.to, s.last = lg.head, lg.head+1, now
	lg.head++
	lg.flushedAt = now
	lg.segments = append(lg.segments, s)
	lg.bytes += s.size()
}

// define stores d and reports whether it is new or changed.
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

// after returns the segment that follows cursor, or nil at the head.
func (lg *log) after(cursor uint64) *segment {
	if i := lg.find(cursor); i < len(lg.segments) {
		return lg.segments[i]
	}
	return nil
}

// find returns the index of the first segment with from ≥ n.
func (lg *log) find(n uint64) int {
	i, _ := slices.BinarySearchFunc(lg.segments, n, func(s *segment, n uint64) int { return order(s.from, n) })
	return i
}

// boundary returns the first segment boundary at or after n.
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

// retention is what the log keeps beyond what the cursors need.
type retention uint8

const (
	retainNone     retention = iota
	retainAll                // every log record, possibly merged
	retainUnmerged           // every log record, separately
)

// compact drops segments that every link has acknowledged and merges neighbours that no cursor
// or unacknowledged batch separates. The end of such a batch stays a boundary because the peer
// may have applied it; a larger batch overlapping it would then be lost or counted twice.
//
// Nothing is merged under retainUnmerged or while a link pins the log.
func (lg *log) compact(links []*link, keep retention) {
	least := lg.head
	if keep != retainNone {
		least = lg.base()
	}
	if lg.aged = least; keep == retainNone {
		lg.aged = lg.head
	}
	for _, l := range links {
		if least = min(least, l.cursor); !l.longDead {
			lg.aged = min(lg.aged, l.cursor)
		}
	}
	drop := 0
	for drop < len(lg.segments) && lg.segments[drop].to <= least {
		lg.bytes -= lg.segments[drop].size()
		drop++
	}
	lg.segments = slices.Delete(lg.segments, 0, drop)
	if keep == retainUnmerged || slices.ContainsFunc(links, (*link).pins) {
		return
	}
	for i := 0; i+1 < len(lg.segments); {
		if isBoundary(links, lg.segments[i].to) {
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

func isBoundary(links []*link, n uint64) bool {
	for _, l := range links {
		if l.cursor == n || l.sentTo(n) || slices.Contains(l.boundaries, n) {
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

// merge combines a with its successor b, reusing the larger of the two.
func (lg *log) merge(a, b *segment) *segment {
	into, from, swap := a, b, false
	if len(a.entries)+len(a.records) < len(b.entries)+len(b.records) {
		into, from, swap = b, a, true
	}
	lg.mergeEntries(into, from, swap)
	into.mergeRecords(from)
	into.first, into.last = min(a.first, b.first), max(a.last, b.last)
	a.resets.add(b.resets.all...)
	into.resets = a.resets
	into.defs = mergeDefs(a.defs, b.defs)
	into.from, into.to, into.parts = a.from, b.to, nil
	if len(into.entries) >= 2*max(into.pruned, 16) {
		lg.pruneSegment(into)
	}
	return into
}

// mergeEntries adds from's entries to into. earlier means that from precedes into in the log.
func (lg *log) mergeEntries(into, from *segment, earlier bool) {
	if into.index == nil && len(from.entries) > 0 {
		into.index = make(map[entryKey]int32, len(into.entries)+len(from.entries))
		into.windows = make(map[windowKey]int32)
		for i := range into.entries {
			into.setIndex(&into.entries[i], int32(i))
		}
	}
	for i := range from.entries {
		e := &from.entries[i]
		j, ok := into.find(e)
		switch {
		case !ok:
			into.setIndex(e, int32(len(into.entries)))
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

// find returns the index of the entry with the same key and window as e.
func (s *segment) find(e *Entry) (i int32, ok bool) {
	if e.Per == 0 {
		i, ok = s.index[e.key()]
	} else {
		i, ok = s.windows[e.window()]
	}
	return i, ok
}

func (s *segment) setIndex(e *Entry, i int32) {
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
	if s.recordSet == nil {
		s.recordSet = make(map[RecordKey]struct{}, len(s.records)+len(from.records))
		for _, k := range s.records {
			s.recordSet[k] = struct{}{}
		}
	}
	for _, k := range from.records {
		if _, ok := s.recordSet[k]; !ok {
			s.recordSet[k] = struct{}{}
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

// prune drops expired entries from all segments, to avoid shedding a cursor. It scans the whole
// log, so it runs at most once a second.
func (lg *log) prune() {
	const second = 1_000_000_000
	if lg.prunedAt != 0 && lg.flushedAt-lg.prunedAt < second {
		return
	}
	lg.prunedAt = max(lg.flushedAt, 1)
	for _, s := range lg.segments {
		lg.bytes -= s.size()
		lg.pruneSegment(s)
		lg.bytes += s.size()
	}
}

// pruneSegment drops expired entries, window entries that sum to zero, and stale entries that
// only long-dead peers lack. A bucket entry that sums to zero can still have an effect; see
// bucket.Run. The cached encoding is left unchanged.
func (lg *log) pruneSegment(s *segment) {
	n := len(s.entries)
	stale := lg.stale != nil && s.to <= lg.aged
	s.entries = slices.DeleteFunc(s.entries, func(e Entry) bool {
		switch {
		case e.Per != 0 && e.N == 0, lg.expired != nil && lg.expired(e):
			return true
		case stale && lg.stale(e):
			lg.discarded = saturate.Add(lg.discarded, max(e.N, 0))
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

// size estimates the segment's memory use in bytes.
func (s *segment) size() int {
	n := 160 + 40*cap(s.entries) + 24*len(s.index) + 40*len(s.windows) + 64*len(s.defs) + 40*cap(s.records) + 48*len(s.recordSet)
	for _, p := range s.parts {
		n += len(p)
	}
	return n + s.resets.bytes
}
