package stint

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/stint-go/stint/cluster"
	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/heavy"
	"github.com/stint-go/stint/internal/saturate"
	"github.com/stint-go/stint/internal/table"
)

// A Member is one node of the cluster as this node sees it.
type Member struct {
	Name        string
	Addr        string // host:port for peers; empty if it stands alone
	Incarnation uint64 // of the process: another after a restart
	Self        bool
	State       string // alive, dead or left
	Joining     bool   // it has not taken over the counts of its peers yet

	// InSession says that each of the two hears the other's log.
	InSession bool
	// Lag is how old the newest of the member's news was when it was applied here, and
	// LagMax how old the oldest in the last 10 to 20 s; or, if that is more, for how long
	// anything that could be applied is overdue. Upper bounds, for the round trip is counted
	// in. Connected is not in sync; these are.
	Lag, LagMax time.Duration
	Backlog     int // entries it has not acknowledged
	Unacked     int // batches it was sent and has not acknowledged
	BytesOut    int64
	BytesIn     int64
	Reconnects  int64
}

// Stats are a node's counters, since Open, and gauges.
type Stats struct {
	Name       string
	Nodes      int  // alive, this one included
	Joining    bool // the counts of the peers are not all here yet
	Missing    int  // of 64 parts of the keys, how many could not be had by JoinTimeout
	Keys       int  // remembered now
	MaxKeys    int
	TableBytes int64         // of memory that the counts of all keys take, about
	Evicted    int64         // keys dropped for others although they carried something
	Overflowed int64         // takes of keys that found no room, decided on one count a limit
	Forgiven   int64         // events not charged, because they came late, or not told to peers away too long: promise 4
	Lost       int64         // drains of peers that could no longer be had
	Dropped    int64         // events of peers under limits that found no room in MaxLimits
	Unheld     int64         // holds and bans of peers that found no room
	Malformed  int64         // frames that could not be read
	LogEntries int           // kept for peers that have not acknowledged them
	LogBytes   int           // of memory that takes, about; within MaxLogBytes
	Gap        time.Duration // time between two batches to a peer, in the long run, now
	Holds      int           // open
	Bans       int           // in force
	Skew       time.Duration // this node's wall clock less cluster time, by which windows are cut
	Strict     *StrictStats  // nil: no store
	Limits     []LimitStats
	Peers      []Member // without this node
}

// LimitStats are the figures of one limit.
type LimitStats struct {
	Name    string
	Limit   string // its text
	Allowed int64  // events
	Denied  int64  // events
	Mode    Mode
	Number  int // 1 for the limit that came in force first on this node, and so on
	// Left counts admitted takes by what they left of the limit: Left[i] is how many left at
	// most LeftBounds()[i] of it, and more than the bound before. From 15,000 takes a second
	// on it is an estimate from a sample, right on average.
	Left []int64
	// AllowedBy and DeniedBy are the same by the Source of the decisions. Only a limit in
	// mode Strict has more than one.
	AllowedBy, DeniedBy [len(sourceWords)]int64
	// Bound is an estimate from the last 10 to 20 s: by how many events any one key of the
	// limit may exceed Burst + rate·t, because of what the peers in touch have spent and
	// this node has not heard. It is the overshoot that docs/design.md derives, with the
	// measured age of their news and what they have told; a burst that strikes all nodes
	// at one instant counts once they have told of it. A peer whose news is overdue counts
	// with all that it may be spending. Of a limit that a store decides on it is zero.
	Bound float64
	// Excess is what came of it, as far as this node has heard: by how many events the key
	// that was overspent most stood beyond its limit in the last 10 to 20 s. Buckets repay
	// it, see promise 4.
	Excess int64
}

// LeftBounds are the bounds of LimitStats.Left, as parts of what the limit holds at once, its
// burst or the events of a window: from 0, nothing left, to 1.
func LeftBounds() []float64 { return slices.Clone(leftBounds[:]) }

func (c *counted) leftOver() []int64 {
	left := make([]int64, len(c.left))
	for i := range c.left {
		left[i] = c.left[i].Load()
	}
	return left
}

// Members is every node this one knows of, itself too, sorted by name.
func (n *Node) Members() []Member {
	if n.cluster == nil {
		return []Member{{Name: n.cfg.Name, Incarnation: n.self, Self: true, State: cluster.Alive.String()}}
	}
	links := make(map[uint64]gossip.LinkStats)
	n.mu.Lock()
	for _, l := range n.engine.Links(n.now()) {
		links[l.Peer] = l
	}
	joining := n.engine.Joining()
	n.mu.Unlock()
	traffic := make(map[uint64]cluster.LinkStats)
	for _, t := range n.cluster.Links() {
		traffic[t.Incarnation] = t
	}
	var members []Member
	for _, m := range n.cluster.Members() {
		l, t := links[m.Incarnation], traffic[m.Incarnation]
		members = append(members, Member{
			Name: m.Name, Addr: m.Addr, Incarnation: m.Incarnation, Self: m.Self, State: m.State.String(),
			InSession: l.InStep && l.SourceSeen, Joining: l.Joining || m.Self && joining,
			Lag: time.Duration(l.Lag), LagMax: time.Duration(l.LagMax), Backlog: l.Backlog, Unacked: l.InFlight,
			BytesOut: t.BytesOut, BytesIn: t.BytesIn, Reconnects: t.Reconnects,
		})
	}
	slices.SortStableFunc(members, func(a, b Member) int { return cmp.Compare(a.Name, b.Name) })
	return members
}

// Stats reads all counters. It takes no lock that a take could wait for longer than for
// another take.
func (n *Node) Stats() Stats {
	t := n.table.Stats()
	s := Stats{
		Name: n.cfg.Name, Keys: t.Keys, MaxKeys: t.MaxKeys, TableBytes: n.table.Bytes(),
		Evicted: t.Evicted, Overflowed: t.Overflowed, Forgiven: t.Forgiven,
		Malformed: n.malformed.Load(),
	}
	all := n.limits.all()
	n.mu.Lock()
	now := n.now()
	s.Nodes, s.Gap = n.engine.Nodes(), time.Duration(n.engine.Gap())
	s.Joining, s.Missing = n.engine.Joining(), n.engine.Missing()
	s.Lost, s.Dropped, s.Skew = n.engine.Lost(), n.engine.Dropped(), time.Duration(n.engine.Skew())
	s.Unheld = n.engine.RecordsDropped()
	s.Forgiven = saturate.Add(s.Forgiven, n.engine.Forgiven())
	s.LogEntries, s.LogBytes = n.engine.LogSize()
	s.Holds, s.Bans = len(n.engine.Holds(now)), len(n.engine.Bans(now))
	for _, c := range all {
		l := c.current.Load()
		s.Limits = append(s.Limits, LimitStats{
			Name: c.name, Limit: l.String(), Mode: l.Mode, Number: int(c.number), Left: c.leftOver(),
			Bound: n.engine.Bound(now, c.table), Excess: n.engine.Excess(now, c.table),
		})
	}
	n.mu.Unlock()
	index := make(map[*table.Limit]int, len(all))
	for i, c := range all {
		index[c.table] = i
	}
	n.table.EachLimit(func(l *table.Limit, allowed, denied int64) {
		if i, ok := index[l]; ok {
			s.Limits[i].Allowed, s.Limits[i].Denied = allowed, denied
			s.Limits[i].bySource(all[i])
			if def := all[i].table.Def(); def.Strict && n.strict.exact(all[i]) {
				s.Limits[i].Bound = 0
			}
		}
	})
	if n.strict != nil {
		s.Strict = n.strict.stats()
	}
	for _, m := range n.Members() {
		if !m.Self {
			s.Peers = append(s.Peers, m)
		}
	}
	return s
}

// StrictStats are the figures of a node's strict store.
type StrictStats struct {
	// Away says that the store has failed so often in a row that it is not asked: the
	// circuit breaker is open. It is tried several times a second.
	Away bool
	// Failures are the calls, of takes and of others, that the store failed, by cause.
	Failures map[Cause]int64
	// Fallbacks are the events that were decided on in its place, admitted or refused, by
	// what the limit's OnFailure was.
	Fallbacks map[Failure]int64
	// Owed is how many events of OwedKeys keys were admitted without the store and are
	// still to be told to it; Unpaid how many there was no room to remember.
	Owed     int64
	OwedKeys int
	Unpaid   int64
	// Latency is how long the calls took that the store answered, and LatencySum all of
	// them together.
	Latency    []LatencyBucket
	LatencySum time.Duration
}

// A LatencyBucket counts what took no longer than UpTo, Never in the last.
type LatencyBucket struct {
	UpTo  time.Duration
	Count int64
}

// tally counts events. It stops at the greatest number instead of wrapping, for what is asked
// for may be any.
type tally struct{ atomic.Int64 }

// Add adds n ≥ 0 events.
func (t *tally) Add(n int64) {
	for old := t.Load(); !t.CompareAndSwap(old, saturate.Add(old, n)); old = t.Load() {
	}
}

// stats reads the figures.
func (s *strict) stats() *StrictStats {
	st := &StrictStats{
		Away: s.away(), Failures: make(map[Cause]int64, causes), Fallbacks: make(map[Failure]int64, len(failureWords)),
		Unpaid: s.unpaid.Load(), Latency: s.latency.buckets(), LatencySum: time.Duration(s.latency.sum.Load()),
	}
	st.Owed, st.OwedKeys = s.owes()
	for i := range s.failures {
		st.Failures[Cause(i)] = s.failures[i].Load()
	}
	s.mu.Lock()
	limits := s.limits
	s.mu.Unlock()
	for f := range failureWords {
		sum := int64(0)
		for _, c := range limits {
			sum = saturate.Add(sum, saturate.Add(c.fell[f][0].Load(), c.fell[f][1].Load()))
		}
		st.Fallbacks[Failure(f)] = sum
	}
	return st
}

// exact reports whether the store decides on every take of a limit.
func (s *strict) exact(c *counted) bool { return !s.away() && c.current.Load().Near == 0 }

// bySource splits what the table has counted by who decided.
func (l *LimitStats) bySource(c *counted) {
	var fell [2]int64
	for f := range c.fell {
		refused, admitted := c.fell[f][0].Load(), c.fell[f][1].Load()
		fell[0], fell[1] = saturate.Add(fell[0], refused), saturate.Add(fell[1], admitted)
		if f := Failure(f); f == FailLocal || f == FailClosed { // the table has counted the others
			l.Denied = saturate.Add(l.Denied, refused)
		}
	}
	l.Denied = saturate.Add(l.Denied, saturate.Add(c.asked[0].Load(), c.banned.Load()))
	own := SourceLocal
	if c.table.Def().Shared {
		own = SourceShared
	}
	l.AllowedBy[SourceStrict], l.DeniedBy[SourceStrict] = c.asked[1].Load(), c.asked[0].Load()
	l.AllowedBy[SourceFallback], l.DeniedBy[SourceFallback] = fell[1], fell[0]
	l.AllowedBy[own] = max(l.Allowed-l.AllowedBy[SourceStrict]-fell[1], 0)
	l.DeniedBy[own] = max(l.Denied-l.DeniedBy[SourceStrict]-fell[0], 0)
}

// maxTop is the most keys that TopDenied knows of.
const maxTop = 1024

// A DeniedKey is a key of which much was refused.
type DeniedKey struct {
	Limit string // its name, or its text
	Key   string // its first 128 bytes
	// Events is about how many of it this node has refused within the last Within, and Error
	// by how much that may be wrong: nothing while the node refuses fewer than 15,000 times a
	// second and fewer than some hundred keys. A take of 5 that is refused counts as 5.
	Events, Error int64
	Within        time.Duration // one to two minutes, or the age of the node
}

// TopDenied is the n keys of which this node refuses most, the worst first, at most 1,024.
// What it costs does not depend on how many keys there are, nor on how much is refused:
// takes are sampled, and a sketch of fixed size counts the sample. With a million keys
// refused, one with more than a thousandth of all refusals is among them, and Error says how
// sure its number is: see docs/metrics.md.
func (n *Node) TopDenied(most int) []DeniedKey {
	if most <= 0 {
		return nil
	}
	now, s := n.now(), &n.sampler
	s.mu.Lock()
	s.restLocked(now)
	items := s.worst.Top(now, min(most, maxTop))
	s.mu.Unlock()
	names := n.limits.numbered()
	within := time.Duration(min(now, now%heavy.Period+heavy.Period))
	top := make([]DeniedKey, len(items))
	for i, it := range items {
		top[i] = DeniedKey{Limit: names[it.Limit], Key: it.Name, Events: it.Events, Error: it.Error, Within: within}
	}
	return top
}
