package table

import (
	"slices"

	"github.com/stint-go/stint/internal/saturate"
)

// This file decides which limit loses an entry when the table is full. A flood, which is a mass of new
// keys under one limit, must not push out the keys of the others. shard_evict_victim.go then chooses the key.

const (
	minShareDivisor = 32 // any limit can claim this fraction of a full shard
	floodMargin     = 8  // misfits that may be chance rather than a flood
)

// share is a limit's part of a full shard. Hashing spreads each limit evenly, so one shard is a
// sample of the table.
type share struct {
	limit uint32
	keys  int32 // entries, excluding overflow entries

	// misfits counts the limit's new keys that found neither an idle entry nor one that another limit owed
	// them. Each evicted a key with usage or went to the overflow entry.
	misfits      int64
	misfitsUntil int64 // when the usage of the last such key expires, and the count with it
}

// floods reports whether a has had many more keys that did not fit than b.
func (a *share) floods(b *share) bool { return a.misfits > 2*b.misfits+floodMargin }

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
			if e := &s.entries[i]; e.limit != 0 { // the cell is occupied
				s.countEntry(e, 1)
			}
		}
	}
	for i := range side.shares {
		if p := &side.shares[i]; p.misfitsUntil < now {
			p.misfits = 0
		}
	}
	return side.shares
}

// countMisfitLocked records that a new key of l did not fit into l's share. The shard must already track
// shares; see sharesAt.
func (t *Table) countMisfitLocked(s *shard, l *Limit, now int64) {
	if i := s.side.shares.find(l.index); i >= 0 {
		const minLifetime = 60e9 // ns
		p := &s.side.shares[i]
		p.misfits++
		p.misfitsUntil = saturate.Add(now, max(t.usageLifetime(l, now), minLifetime))
	}
}

// usageLifetime returns for how many nanoseconds the usage of an exhausted key of l counts, or 0 if l has
// no rate.
func (t *Table) usageLifetime(l *Limit, now int64) int64 {
	switch v := l.current.Load(); v.Kind {
	case Bucket:
		return v.Bucket.DebtStale() // the time in which a whole burst refills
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
	own := all.of(l.index)
	largest := all.largest()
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
		// l claims its minimum share. Either condition means that l is not the largest limit itself.
		return largest.limit, false
	}
	return 0, false
}

// scannedLimitLocked returns the index of another limit whose one-off keys go before l's keys with
// more usage, or 0. That is the largest limit, if it is losing keys anyway and l is not the flood.
// One-off keys have at most one event, like those of a client that scans addresses; see victim.oneOff.
func (t *Table) scannedLimitLocked(s *shard, l *Limit) uint32 {
	own := s.side.shares.of(l.index)
	largest := s.side.shares.largest()
	if largest.keys <= own.keys || own.floods(&largest) || t.limit(largest.limit).Displaced() == 0 {
		return 0
	}
	return largest.limit
}

// exceedsShare reports whether holder must yield an entry to claimant in a shard of the given size. The
// relation is asymmetric, so two limits never evict each other in turn.
func (t *Table) exceedsShare(holder, claimant *share, size int32, now int64) bool {
	small := holder.keys <= max(2*size/minShareDivisor, floodMargin)
	if small || claimant.floods(holder) {
		return false
	}
	holderLimit := t.limit(holder.limit)
	return shareContest{
		holderLifetime:   t.usageLifetime(holderLimit, now),
		claimantLifetime: t.usageLifetime(t.limit(claimant.limit), now),
		larger:           holder.keys > claimant.keys+1,
		floods:           holder.floods(claimant),
		outgrowsShard:    int64(holder.keys)+holder.misfits > int64(size),
		overflowing:      holderLimit.overflowing.Load(),
	}.holderYields()
}

// shareContest holds the facts about a limit that has entries, the holder, and one that needs an entry, the
// claimant. The booleans describe the holder.
type shareContest struct {
	holderLifetime, claimantLifetime int64 // see usageLifetime

	larger        bool // it would have no fewer keys than the claimant even after yielding one
	floods        bool // it has had many more misfits than the claimant
	outgrowsShard bool // its keys and misfits would not fit even if it had the whole shard
	overflowing   bool // it has an overflow entry
}

// holderYields reports whether the holder has more than its share. Size alone does not distinguish a flood
// from a quota with many customers, so the longer the holder's usage lasts, the more evidence is needed.
// TestFloodKeepsOtherLimitsUsage in test/cluster shows the effect.
func (c shareContest) holderYields() bool {
	switch {
	case c.holderLifetime > c.claimantLifetime, c.holderLifetime == 0:
		// A monthly quota with 900 of 1,000 entries keeps them against a limit per minute, because an eviction
		// would reset a customer's month. It yields only if it is plainly the flood. A paused or undefined
		// limit may be such a quota.
		return c.larger && c.floods && c.outgrowsShard
	case c.holderLifetime == c.claimantLifetime:
		// Either limit would lose as much, so size is no reason.
		return c.floods
	}
	// A limit per minute with 900 entries yields to a monthly quota with 100. An overflow entry counts like
	// size: peers send nothing for the keys that they deny, so their flood may cause few misfits here.
	return c.floods || c.larger || c.overflowing
}
