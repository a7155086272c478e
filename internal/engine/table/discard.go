package table

import (
	"math"

	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/internal/saturate"
)

// A Discard is what one update or conversion has left out of a key's count, in events.
type Discard struct {
	Key
	Refund int64 // the part of a refund that exceeded the usage of a bucket or log
	Usage  int64 // a bucket's usage above a lowered burst
}

const (
	discardQueue = 256

	maxRefundLag     = 100_000_000   // ns by which a prompt refund can be older than its arrival
	maxConversionLag = 1_000_000_000 // ns; nodes make a later conversion at unrelated times
)

// NextDiscard returns the oldest discard that it has not returned yet. A table without
// [Config.Record] has none, and drops those that are not collected in time.
func (t *Table) NextDiscard() (d Discard, ok bool) {
	select {
	case d = <-t.discards:
		return d, true
	default:
		return d, false
	}
}

func (t *Table) noteDiscard(d Discard) {
	if d.Refund <= 0 && d.Usage <= 0 {
		return
	}
	select {
	case t.discards <- d:
	default:
	}
}

// chargeNoting is chargeEntry, and notes what it discards.
func (t *Table) chargeNoting(s *shard, e *entry, l *Limit, v *version, now int64, r Row, debt int64) {
	overdraws := v.Kind == Log && r.N < 0 && t.inLog(v, now, r) ||
		v.Kind == Bucket && (r.N < 0 || r.Start > now) && s.mayOverdraw(e, &v.Bucket, now, r.N, t.startOf(r, now))
	var want int64
	if overdraws {
		want = saturate.Add(t.usedLocked(s, e, v, now), r.N)
	}
	before := e.state
	forgiven := t.chargeEntry(s, e, v, now, r, debt)
	switch {
	case !v.record:
	case overdraws:
		t.noteDiscard(Discard{Key: Key{l, e.hash}, Refund: saturate.Sub(t.usedLocked(s, e, v, now), want)})
	case forgiven > 0 && s.changedAt(l, e.hash) >= now-maxConversionLag:
		want = saturate.Add(v.Bucket.Used(before, now), r.N) // forgiven is rounded down
		t.noteDiscard(Discard{Key: Key{l, e.hash}, Usage: want - v.Bucket.Used(e.state, now)})
	}
}

// inLog reports whether the events of r have not expired from a log. A refund of expired events has no
// effect on any node.
func (t *Table) inLog(v *version, now int64, r Row) bool {
	return saturate.Sub(now, t.startOf(r, now)) < v.Log.Per()
}

// changedAt returns when a key's override or limit last changed.
func (s *shard) changedAt(l *Limit, hash uint64) int64 {
	at, changed := l.Changed()
	if !changed {
		at = math.MinInt64
	}
	if o := s.override(l, hash); o != nil {
		return max(at, o.since)
	}
	return at
}

// mayOverdraw reports whether a run of n events may refund more than its origin can explain. That has
// rounded the usage up to whole events, of which one can refill while the refund is in flight.
func (s *shard) mayOverdraw(e *entry, b *bucket.Limit, now, n, start int64) bool {
	s.observeRun(e, b, e.unsent)
	if now-e.busySince < b.Interval(1)-maxClockError { // none has refilled yet
		return true
	}
	full := max(min(start, now), now-maxRefundLag, b.RunFrom(n, start).M)
	return b.RunFrom(saturate.Add(n, 1), e.state.At).M < full-maxClockError
}

// convertNoting is convert, and notes what a recent change discards.
func (t *Table) convertNoting(s *shard, e *entry, l *Limit, v *version, at int64) {
	if v.Kind != Bucket || !v.record || at < s.latest-maxConversionLag {
		t.convert(s, e, l, v, at)
		return
	}
	before := t.usedLocked(s, e, s.versionOf(l, e), at)
	t.convert(s, e, l, v, at)
	if used := v.Bucket.Used(e.state, at); used >= v.capacity {
		t.noteDiscard(Discard{Key: Key{l, e.hash}, Usage: before - used})
	}
}
