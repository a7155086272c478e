package gossip

import (
	"bytes"
	"math"
	"slices"
)

// Buckets and logs discard a refund above their usage, so a refund must not overtake the usage
// that it refunds. A log record with such a refund therefore lists the peers' recent log records
// that it follows. A receiver that lacks one of them, and would discard part of the refund,
// defers the batch and those behind it.

const (
	maxDeferral      = 500_000_000 // ns; well below Config.Timeout
	maxDeferredBytes = 4 << 20
	frameOverhead    = 256 // bytes of a decoded frame
)

// deferredBatches is one origin's batches that wait for other origins' log records.
type deferredBatches struct {
	frames  []*frame
	bytes   int
	follows []wordPair // of the first frame
	refunds []uint64   // hashes of its refunds that would be discarded
	until   int64
}

func (e Entry) orderedRefund() bool { return e.N < 0 && e.Per == 0 }

// predecessors returns, by origin, the latest log records that a refund in entries may depend on
// and that some peer may not have received.
func (g *Ledger) predecessors(now int64, entries []Entry) (follows []wordPair) {
	if g.repair == nil || !slices.ContainsFunc(entries, Entry.orderedRefund) {
		return nil
	}
	for _, l := range g.links {
		if s := g.sources[l.peer]; s != nil && s.usageAt != 0 && now-s.usageAt <= lateAfter {
			follows = append(follows, wordPair{l.peer, g.repair.lastUsage[l.peer]})
		}
	}
	return follows
}

// mergeFollows returns the predecessors of two successive log records. Those that only the first
// lists are over lateAfter old, so a peer that lacks them will mark their keys for repair.
func mergeFollows(first, second []wordPair) []wordPair {
	if len(second) == 0 {
		return first
	}
	return second
}

// awaits reports whether any of the given log records is still on its way to this node.
func (g *Ledger) awaits(now int64, follows []wordPair) bool {
	return slices.ContainsFunc(follows, func(p wordPair) bool {
		s := g.sources[p.key]
		return s != nil && s.cursor < p.value && g.delivering(now, p.key)
	})
}

// orderBatch passes a batch to handleBatch, now or once the usage that it refunds has arrived.
func (g *Ledger) orderBatch(now int64, s *source, f *frame) error {
	if s.deferred == nil {
		s.deferred = g.waitFor(now, s, f)
	}
	d := s.deferred
	if d == nil {
		return g.handleBatch(now, f.header, s, f)
	}
	if !slices.Contains(g.deferring, s) {
		g.deferring = append(g.deferring, s)
	}
	if d.bytes < maxDeferredBytes { // the origin resends the rest
		f.body = bytes.Clone(f.body)
		d.frames, d.bytes = append(d.frames, f), d.bytes+f.size+frameOverhead
	}
	return nil
}

// waitFor returns what the batch f must wait for, or nil.
func (g *Ledger) waitFor(now int64, s *source, f *frame) *deferredBatches {
	if g.repair == nil || g.cfg.Overdraws == nil || !s.started || f.batch.From != s.cursor || f.batch.Parts != 1 {
		return nil
	}
	follows := decodeFollows(f.body)
	if !g.awaits(now, follows) {
		return nil
	}
	d := &deferredBatches{follows: follows, until: min(f.sent+s.delay.Value(), now) + maxDeferral}
	_, err := decodeBody(f.body, func(e Entry) {
		if e.orderedRefund() && g.cfg.Overdraws(e) {
			d.refunds = append(d.refunds, e.Hash)
		}
	})
	if err != nil || len(d.refunds) == 0 {
		return nil
	}
	return d
}

// resumeBatches applies a deferred batch whose wait is over, and returns the next deadline. It
// applies one per call, because the next may depend on the table's state after it.
func (g *Ledger) resumeBatches(now int64) (next int64) {
	next = math.MaxInt64
	g.deferring = slices.DeleteFunc(g.deferring, func(s *source) bool { return s.deferred == nil })
	for _, s := range g.deferring {
		d := s.deferred
		f, waiting := d.frames[0], g.awaits(now, d.follows)
		if d.follows == nil {
			if own := g.waitFor(now, s, f); own != nil {
				d.follows, d.refunds, d.until, waiting = own.follows, own.refunds, own.until, true
			}
		}
		if waiting && now < d.until {
			next = min(next, d.until)
			continue
		}
		if waiting {
			for _, hash := range d.refunds {
				g.Doubt(now, f.header.origin, hash, false)
			}
		}
		*d = deferredBatches{frames: d.frames[1:], bytes: d.bytes - f.size - frameOverhead}
		if len(d.frames) == 0 {
			s.deferred = nil
		}
		if g.handleBatch(now, f.header, s, f) != nil {
			s.parts = reassembly{} // so that Receive reports the retransmission
		}
		g.deliverNotice(f.header, s)
		return now
	}
	return next
}

// decodeFollows returns the predecessors in a body, without decoding its entries. They are the
// first group, if there are any.
//
//	[3, (origin number)…]
func decodeFollows(body []byte) []wordPair {
	d := newDecoder(body)
	d.array(1)
	d.skip(3)
	if d.array(1) == 0 || d.array(1) < 2 || d.uint() != groupFollows {
		return nil
	}
	return d.pairs()
}
