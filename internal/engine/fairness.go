package engine

import (
	"math"
	"slices"

	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/engine/table"
	"github.com/stint-go/stint/internal/saturate"
)

// Copies of a bucket differ by network delay and clock drift until it is full again. Under overload
// it never is, and the earliest copy would get every event. Nodes therefore report their demand for
// such a bucket, and each yields a little more while it gets more than its share. The least yield
// is steered to zero, so the total rate is unchanged.

const (
	minRound = 100_000_000 // ns between reports

	// A node without any of its share gains a tenth of an event per round, within these bounds.
	minYieldStep = 500_000
	maxYieldStep = 2_000_000

	yieldMargin = 50_000_000 // ns; how far a node may yield beyond the latest copy

	reportRounds  = 3  // for which a report is valid
	starvedRounds = 5  // far in debt and without an event, after which a node asks for larger steps
	idleRounds    = 20 // without a denial or a competitor, after which a bucket is not watched
)

// fairness is the state of the contended buckets.
type fairness struct {
	shares  []*share
	byKey   map[keyID]*share
	roundAt int64
}

// share steers this node's share of one bucket.
type share struct {
	key     table.Key
	reports []demandReport // one per peer
	asked   int64          // ns that this node has asked its peers to yield

	starved, undenied, alone int // consecutive rounds
}

type demandReport struct {
	gossip.Demand
	at int64
}

// watch returns the share of a key, or nil if too many are watched.
func (f *fairness) watch(k table.Key) *share {
	id := keyID{k.Limit.ID(), k.Hash}
	s := f.byKey[id]
	if s == nil && len(f.shares) < gossip.MaxDemands {
		if f.byKey == nil {
			f.byKey = make(map[keyID]*share)
		}
		s = &share{key: k, undenied: idleRounds / 2}
		f.byKey[id], f.shares = s, append(f.shares, s)
	}
	return s
}

// noteDemand stores a peer's report.
func (e *Engine) noteDemand(now int64, d gossip.Demand) {
	s := e.fairness.byKey[keyID{d.Limit, d.Hash}]
	if l := e.table.Lookup(d.Limit); s == nil && l != nil && d.Denied > 0 {
		s = e.fairness.watch(table.Key{Limit: l, Hash: d.Hash})
	}
	if s != nil {
		s.reports = slices.DeleteFunc(s.reports, func(r demandReport) bool { return r.Origin == d.Origin })
		s.reports = append(s.reports, demandReport{d, now})
	}
}

// reportRound returns the time between reports that are not in the log.
func (e *Engine) reportRound() int64 { return max(minRound, 20*e.ledger.Gap()) }

// balance adjusts and reports the contended buckets once per round, and returns the next deadline.
func (e *Engine) balance(now int64) (next int64) {
	f := &e.fairness
	for k, ok := e.table.NextContended(); ok; k, ok = e.table.NextContended() {
		f.watch(k)
	}
	if len(f.shares) == 0 {
		return math.MaxInt64
	}
	round := e.reportRound()
	if now-f.roundAt < round {
		return f.roundAt + round
	}
	f.roundAt = now
	var own []gossip.Demand
	f.shares = slices.DeleteFunc(f.shares, func(s *share) bool {
		watched := e.table.Watch(s.key, now, func(c table.Contention) (int64, bool) {
			if !s.age(c, now-reportRounds*round) {
				return 0, false
			}
			yield := s.steer(c, round)
			if c.Allowed > 0 || c.Denied > 0 {
				own = append(own, gossip.Demand{
					Limit: s.key.Limit.ID(), Hash: s.key.Hash, Interval: c.Interval,
					Allowed: c.Allowed, Denied: c.Denied, Debt: c.Debt, Yield: yield,
				})
			}
			return max(yield, 0), true
		})
		if !watched {
			delete(f.byKey, keyID{s.key.Limit.ID(), s.key.Hash})
		}
		return !watched
	})
	if len(own) > 0 {
		e.ledger.ReportDemand(now, own)
	}
	return now + round
}

// age begins a round. It drops the reports from before cutoff or for another rate, and reports
// whether the bucket is still contended.
func (s *share) age(c table.Contention, cutoff int64) bool {
	s.reports = slices.DeleteFunc(s.reports, func(r demandReport) bool { return r.at < cutoff || r.Interval != c.Interval })
	s.starved = streak(s.starved, c.Allowed == 0 && c.Debt > yieldMargin)
	s.undenied = streak(s.undenied, c.Denied == 0)
	s.alone = streak(s.alone, len(s.reports) == 0)
	return max(s.undenied, s.alone) < idleRounds
}

func streak(n int, continues bool) int {
	if continues {
		return n + 1
	}
	return 0
}

// steer returns this node's next [gossip.Demand.Yield].
func (s *share) steer(c table.Contention, round int64) int64 {
	yield := c.Yielded - s.asked
	wanted := float64(c.Allowed) + float64(c.Denied)
	allAllowed, allWanted, least, latest := float64(c.Allowed), wanted, yield, c.Debt
	for _, r := range s.reports {
		allAllowed += float64(r.Allowed)
		allWanted += float64(r.Allowed) + float64(r.Denied)
		least, latest = min(least, r.Yield), max(latest, r.Debt)
	}
	yield -= max(least, -2*round) / 8
	if allAllowed > 0 {
		// Dividing by allAllowed instead would favour the nodes that report at certain moments.
		refill := max(float64(round)/float64(c.Interval), 1, allAllowed/4)
		excess := (float64(c.Allowed) - allAllowed*wanted/allWanted) / refill * float64(len(s.reports)+1)
		yield += int64(excess * float64(min(max(c.Interval/10, minYieldStep), maxYieldStep)))
		if s.starved >= starvedRounds && c.Denied > 0 {
			yield -= min(c.Debt/8, round/4)
		}
	}
	// Yielding further would not help a peer, for example one whose requests come in bursts.
	useful := saturate.Add(saturate.Sub(latest, c.Debt), yieldMargin)
	if allAllowed == 0 { // without new usage, RetryAfter must hold
		useful = 0
	}
	yield = max(min(yield, max(useful, c.Yielded)), -2*round)
	s.asked = max(-yield, 0)
	return yield
}
