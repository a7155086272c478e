package table

import (
	"slices"

	"github.com/stint-go/stint/internal/saturate"
)

const (
	minShareDivisor = 32 // any limit can claim this fraction of a full shard
	floodMargin     = 8  // displacements that may be chance rather than a flood
)

// share is a limit's part of a full shard. Hashing spreads each limit evenly, so one shard is a
// sample of the table.
type share struct {
	limit uint32
	keys  int32 // entries, excluding overflow entries

	displaced int64 // new keys to which no other limit had to yield an entry
	until     int64 // when the usage of the last such key expires, and the count with it
}

// floods reports whether a has had many more keys that did not fit than b.
func (a *share) floods(b *share) bool { return a.displaced > 2*b.displaced+floodMargin }

// shares lists the limits that have entries in a shard. It is nil until the table is full.
type shares []share

func (p shares) find(limit uint32) int {
	for i := range p {
		if p[i].limit == limit {
			return i
		}
	}
	return -1
}

// of returns a limit's share, which may be empty.
func (p shares) of(limit uint32) share {
	if i := p.find(limit); i >= 0 {
		return p[i]
	}
	return share{limit: limit}
}

func (p shares) largest() (largest share) {
	for i := range p {
		if p[i].keys > largest.keys {
			largest = p[i]
		}
	}
	return largest
}

// countEntry adds n to the share of e's limit, if the shard tracks shares.
func (s *shard) countEntry(e *entry, n int32) {
	if s.side != nil && s.side.shares != nil && e.flags&overflow == 0 {
		s.side.shares.add(e.limit, n)
	}
}

func (p *shares) add(limit uint32, n int32) {
	i := p.find(limit)
	if i < 0 {
		*p = append(*p, share{limit: limit, keys: n})
		return
	}
	(*p)[i].keys += n
	if (*p)[i].keys == 0 {
		*p = slices.Delete(*p, i, i+1)
	}
}

// sharesAt returns the shard's shares, and starts tracking them on first use.
func (s *shard) sharesAt(now int64) shares {
	side := s.ensureSide()
	if side.shares == nil {
		side.shares = shares{}
		for i := range s.entries {
			if e := &s.entries[i]; e.limit != 0 {
				s.countEntry(e, 1)
			}
		}
	}
	for i := range side.shares {
		if p := &side.shares[i]; p.until < now {
			p.displaced = 0
		}
	}
	return side.shares
}

// noteDisplacedLocked records that a new key of l did not fit into l's share.
func (t *Table) noteDisplacedLocked(s *shard, l *Limit, now int64) {
	if i := s.side.shares.find(l.index); i >= 0 {
		const minMemory = 60e9 // ns
		p := &s.side.shares[i]
		p.displaced++
		p.until = saturate.Add(now, max(t.memory(l, now), minMemory))
	}
}

// memory returns how long l remembers a key that has used all of it, or 0 if l has no rate.
func (t *Table) memory(l *Limit, now int64) int64 {
	switch v := l.current.Load(); v.Kind {
	case Bucket:
		return v.Bucket.DebtStale()
	case Window, Log:
		return t.period(v, now)
	}
	return 0
}

// yieldingLimitLocked returns the index of another limit that must give up an entry for a new key
// of l, or 0. It reports whether that limit has more than its share, in which case even an
// exhausted key may go: otherwise a flood under 1/h would keep the whole table.
func (t *Table) yieldingLimitLocked(s *shard, l *Limit, now int64) (limit uint32, excessive bool) {
	all := s.sharesAt(now)
	own, largest := all.of(l.index), all.largest()
	var largestExcessive share
	for i := range all {
		other := &all[i]
		if other.limit != l.index && other.keys > largestExcessive.keys && t.exceedsShare(other, &own, s.used, now) {
			largestExcessive = *other
		}
	}
	switch {
	case largestExcessive.keys > 0:
		return largestExcessive.limit, true
	case own.keys == 0, own.keys < min(s.used/minShareDivisor, largest.keys-1):
		return largest.limit, false
	}
	return 0, false
}

// scannedLimitLocked returns the index of another limit whose one-off keys go before l's keys with
// more usage, or 0. That is the largest limit, if it is losing keys anyway and l is not the flood.
func (t *Table) scannedLimitLocked(s *shard, l *Limit) uint32 {
	own, largest := s.side.shares.of(l.index), s.side.shares.largest()
	if largest.keys <= own.keys || own.floods(&largest) || t.limit(largest.limit).Displaced() == 0 {
		return 0
	}
	return largest.limit
}

// exceedsShare reports whether a must yield to b in a shard of the given size. Size alone does not
// distinguish a flood from a quota with many customers, so it counts only against the limit that
// forgets sooner. The relation is asymmetric, so two limits never evict each other in turn.
func (t *Table) exceedsShare(a, b *share, size int32, now int64) bool {
	if a.keys <= max(2*size/minShareDivisor, floodMargin) || b.floods(a) {
		return false
	}
	larger := a.keys > b.keys+1
	memoryA, memoryB := t.memory(t.limit(a.limit), now), t.memory(t.limit(b.limit), now)
	if memoryA > memoryB || memoryA == 0 { // a paused or undefined limit may be a quota
		return larger && a.floods(b) && int64(a.keys)+a.displaced > int64(size)
	}
	crowds := larger || t.limit(a.limit).overflowing.Load() // peers send nothing for the keys that they deny
	return a.floods(b) || crowds && memoryA < memoryB
}
