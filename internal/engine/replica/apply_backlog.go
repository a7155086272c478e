package replica

import (
	"cmp"

	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/engine/table"
	"github.com/stint-go/stint/internal/saturate"
)

// A backlog counts as of when it happened. Its origin keeps it in time slices, and the receiver
// fits those into the busy periods of each bucket.

const (
	timeSlices   = 128        // per key, over the memory of its limit
	minTimeSlice = 10_000_000 // ns

	busyTTL         = 30 * second // after the last late delta; the other origins have reconnected by then
	maxBusyBytes    = 16 << 20
	busyKeyBytes    = 80
	busyPeriodBytes = 16
)

// compose combines two entries for the same key, where a precedes b.
func (e *Engine) compose(a, b gossip.Entry) gossip.Entry {
	if l := e.table.Lookup(a.Limit); l != nil {
		if def := l.UsageDef(a.Hash, e.clockAt); def.Kind == table.Bucket {
			rate := &def.Bucket
			run := rate.Compose(rate.RunFrom(a.N, a.Start), rate.RunFrom(b.N, b.Start))
			a.N, a.Start = run.N, rate.Start(run)
			return a
		}
	}
	a.N = saturate.Add(a.N, b.N)
	if b.N > 0 || a.N <= 0 { // the events that a refund leaves keep their time
		a.Start = max(a.Start, b.Start)
	}
	return a
}

// separate implements [gossip.Config.Separate].
//
// It keeps a backlog's usage in time slices. A slice lasts 1/64 of the time in which a bucket refills its burst, or
// 1/128 of a sliding log's period, and at least 10 ms. Whenever the slices take over a quarter of MaxLogBytes, the
// ledger raises coarseness, which doubles their length. Until the first doubling, the slices of a sliding log
// are at most one sync interval long.
func (e *Engine) separate(a, b gossip.Entry, coarseness int) bool {
	l := e.table.Lookup(a.Limit)
	if l == nil {
		return false
	}
	def := l.UsageDef(a.Hash, e.clockAt)
	span := usageLifetime(def)
	horizon := e.clockAt - span
	switch {
	case def.Kind == table.Log && a.N < 0 && b.N > 0 && coarseness == 0: // the sum would keep the old events
		return true
	case def.Kind == table.Log && a.N > 0 && b.N < 0 && b.Start < a.Start-e.cfg.Sync && coarseness == 0: // likewise
		return true
	case def.Kind == table.Log && a.N < 0 && b.N < 0 && coarseness == 0: // each removes the events of its time
		return max(a.Start, b.Start)-min(a.Start, b.Start) > e.cfg.Sync
	case def.Kind != table.Bucket && def.Kind != table.Log, b.Start <= max(a.Start, horizon):
		return false
	case b.N < 0: // cancels the takes before it, unless they had expired
		return def.Kind == table.Log && b.Start-a.Start >= span
	case def.Kind == table.Bucket && b.Start <= def.Bucket.RunFrom(a.N, a.Start).M: // one busy period
		return false
	}
	length := max(span/timeSlices, minTimeSlice) << coarseness
	if def.Kind == table.Log && coarseness == 0 { // a log reports the time of each event
		length = min(length, e.cfg.Sync)
	}
	return a.Start <= horizon || a.Start/length != b.Start/length
}

// lateBuckets holds the busy periods of the buckets that have recently received late deltas.
//
// For 30 s, a node remembers the periods in which its own backlog and the received ones kept each bucket below full.
// The backlogs of several peers then give the same result in any order.
type lateBuckets struct {
	keys    map[keyID]table.BusyPeriods
	bytes   int
	usedAt  int64
	current table.BusyPeriods // a field, so that passing its address does not allocate
}

func (h *lateBuckets) expire(now int64) {
	if now-h.usedAt > busyTTL {
		*h = lateBuckets{}
	}
}

// chargeLate applies a bucket's late delta; see [table.Table.ChargeLate].
//
// The count after a partition is not always exact. It can be too low if both sides used a bucket that was full in
// the meantime, because a node does not know all of the bucket's past. It can be too high for holds, and for the
// backlog of a nearly full log.
func (e *Engine) chargeLate(now int64, l *table.Limit, def *table.Def, hash uint64, r table.Row, debt, horizon int64) {
	h, key := &e.lateBuckets, keyID{l.ID(), hash}
	periods, known := h.keys[key]
	h.current, h.usedAt = append(h.current[:0], periods...), now
	room := h.bytes < cmp.Or(e.cfg.BusyBytes, maxBusyBytes)
	if !known && room {
		e.ledger.Backlog(l.ID(), hash, func(own gossip.Entry) {
			h.current.Add(&def.Bucket, table.Row{N: own.N, Start: own.Start})
		})
	}
	e.table.ChargeLate(l, hash, now, r, debt, horizon, &h.current)
	keep := min(len(h.current), 4*timeSlices)
	if !room {
		keep = min(keep, cap(periods))
	}
	if !known {
		if keep == 0 {
			return
		}
		h.bytes += busyKeyBytes
	}
	if h.keys == nil {
		h.keys = make(map[keyID]table.BusyPeriods)
	}
	h.bytes -= busyPeriodBytes * cap(periods)
	periods = append(periods[:0], h.current[len(h.current)-keep:]...)
	h.bytes += busyPeriodBytes * cap(periods)
	h.keys[key] = periods
}
