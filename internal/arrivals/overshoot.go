package arrivals

import (
	"math"
	"slices"
	"sort"
	"time"

	"github.com/stint-go/stint/window"
)

// Replication holds the measurements from which the overshoot bound is calculated.
//
// stint load and stint demo compare the overshoot with the bound after each allowed take. They leave out takes within
// Skew of a window's boundary, and have no bound if a member was unreachable or the limit is not shared.
type Replication struct {
	Age   time.Duration // highest replication lag, plus the batch interval
	Nodes int           // fewest members that any node knew of during the run
	Skew  time.Duration // largest offset of a node's wall clock from cluster time
}

// timeline holds the allowed takes of one key, in the order of Take.From.
//
// used is the level of a bucket that counts every allowed take: each adds one, and the
// level falls at the rate R, but not below zero. By Lindley's recursion, the level after a
// take is the most by which any interval that ends there exceeds its refill. With burst B,
//
//	max over intervals of allowed − (B + R·t)  =  max over takes of used − B.
//
// For a window or a log, the count replaces used: see count.
//
// A take was decided at some time between From and To. Intervals are given their greatest
// possible length, from the first take's From to the last take's To, so any overshoot found
// is real. Likewise, the bound includes all usage that may not have been replicated.
type timeline struct {
	rule    Rule
	from    []int64
	to      []int64       // running maximum: takes 0 … i had all been decided by to[i]
	used    []float64     // for a bucket
	servers []serverTakes // by server

	windows *window.Limit // nil: a bucket or a log
	skew    int64         // ns by which windows may begin earlier or later, ≥ clockError
}

type serverTakes struct{ from, to []int64 } // to: running maximum

// newTimeline records the allowed takes among the completed takes of one key, sorted by From.
func newTimeline(r Rule, takes []Take, replication *Replication) *timeline {
	g := &timeline{rule: r, windows: r.windows(), skew: clockError}
	if replication != nil {
		g.skew = max(g.skew, int64(replication.Skew))
	}
	for _, t := range takes {
		if t.Outcome != Admitted {
			continue
		}
		if r.Bucket() {
			used := 1.0
			if n := len(g.from); n > 0 {
				used += max(0, g.used[n-1]-r.perNano()*float64(t.From-g.from[n-1]))
			}
			g.used = append(g.used, used)
		}
		g.from, g.to = append(g.from, t.From), appendMax(g.to, t.To)
		for int(t.Server) >= len(g.servers) {
			g.servers = append(g.servers, serverTakes{})
		}
		s := &g.servers[t.Server]
		s.from, s.to = append(s.from, t.From), appendMax(s.to, t.To)
	}
	return g
}

func appendMax(s []int64, v int64) []int64 {
	if n := len(s); n > 0 {
		v = max(v, s[n-1])
	}
	return append(s, v)
}

// excess returns the largest overshoot of any interval that ends with take i or, for a window
// or log, of the count after it. The result is negative if there is no overshoot.
func (g *timeline) excess(i int) float64 {
	if !g.rule.Bucket() {
		if g.crossesBoundary(g.from[i], g.to[i]) {
			return math.Inf(-1)
		}
		return g.count(g.to[i], i+1) - float64(g.rule.Burst)
	}
	return g.used[i] - g.rule.perNano()*float64(g.to[i]-g.from[i]) - float64(g.rule.Burst)
}

// slack returns an upper bound on what remains of the burst at time at, counting every
// allowed take. It is negative for a key in debt.
func (g *timeline) slack(at int64) float64 {
	burst := float64(g.rule.Burst)
	n := countTo(g.to, at)
	if n == 0 || g.crossesBoundary(at, at) {
		return burst
	}
	if !g.rule.Bucket() {
		return burst - g.count(at, n)
	}
	return burst - max(0, g.used[n-1]-g.rule.perNano()*float64(at-g.from[n-1]))
}

// countTo returns how many of the sorted times lie at or before at.
func countTo(times []int64, at int64) int {
	return sort.Search(len(times), func(i int) bool { return times[i] > at })
}

// between returns how many allowed takes may have been decided in (after, end].
func (s *serverTakes) between(after, end int64) float64 {
	return float64(max(0, countTo(s.from, end)-countTo(s.to, after)))
}

// depth is how many replication lags the bound looks back to estimate unsent usage. Each step
// halves the error of the initial estimate.
const depth = 4

// bound returns the overshoot bound at take i: the usage of other nodes that the deciding node
// may not have received.
func (g *timeline) bound(i int, replication Replication) float64 {
	unreceived := g.unreplicated(g.from[i], g.to[i], replication, depth)
	sum, own := 0.0, math.Inf(1)
	for j, u := range unreceived {
		sum += u
		if g.servers[j].mayBeAt(g.from[i]) {
			own = min(own, u)
		}
	}
	return sum - own
}

// mayBeAt reports whether this server may have allowed the latest take at the time when the
// take with that From was decided. The order of overlapping takes is unknown.
func (s *serverTakes) mayBeAt(from int64) bool {
	n := countTo(s.from, from)
	return n > 0 && s.to[n-1] >= from
}

// unreplicated returns, for each server, the usage that its peers may lack between at and end:
// what it consumed during the preceding replication lag, plus what was unsent before that.
// A node sends once θ events are unsent, so at most θ − 1 are, where
//
//	θ = max(1, slack ÷ 2N), but at least 2 if the limit defers single events and slack ≥ N − 1
//
// and slack is what remains in the node's own view: the true remainder plus the usage that it
// has not received, up to the burst.
func (g *timeline) unreplicated(at, end int64, replication Replication, depth int) []float64 {
	burst, before := float64(g.rule.Burst), at-int64(replication.Age)
	start := g.earliestStart(at)
	out := make([]float64, len(g.servers))
	if before <= start { // all usage that counts is more recent
		for j := range out {
			out[j] = g.servers[j].between(start, end)
		}
		return out
	}
	most := slices.Repeat([]float64{burst}, len(g.servers)) // the most that can remain in each server's view
	if depth > 0 {
		hidden := g.unreplicated(before, before, replication, depth-1)
		all := g.slack(before)
		for _, h := range hidden {
			all += h
		}
		for j, h := range hidden {
			most[j] = min(burst, all-h)
		}
	}
	for j := range out {
		held := max(1, most[j]/float64(2*replication.Nodes)) - 1
		if g.rule.defersSingles() && most[j] >= float64(replication.Nodes-1) {
			held = max(held, 1)
		}
		held = min(held, float64(countTo(g.servers[j].from, before)))
		out[j] = held + g.servers[j].between(before, end)
	}
	return out
}
