package gossip

import "github.com/stint-go/stint/internal/saturate"

// LinkStats is one peer as this node's log sees it.
type LinkStats struct {
	Peer       uint64
	Name       string
	Alive      bool
	InStep     bool   // its session is acknowledged
	Joining    bool   // it does not have the counts yet, and our log is held for it
	Behind     uint64 // drains it has not acknowledged
	Backlog    int    // entries it has not acknowledged
	InFlight   int    // frames of batches sent and not acknowledged
	Redials    int64
	RoundTrip  int64 // least seen in the last minute, ns; 0: none yet
	SilentFor  int64 // since it last acknowledged anything, ns; 0 if nothing is due
	SourceSeen bool  // its own log is in session with us
	Lag        int64 // age of the newest of its news when we applied it, or how long more is overdue, ns
	LagMax     int64 // the worst of the last 10 to 20 s
	Overdue    int64 // for how long news or a sign of life is, that we could apply; ns
	HeardAt    int64 // when its last frame came
	Lost       uint64
	Wall       int64 // the peer's wall clock minus ours at one instant, ns; see Ledger.SetWall
	WallKnown  bool  // Wall means something
}

// Took says how long ago, by now, the time was read that was given with the last frame, when
// its charges are applied: a goroutine may lose its core in between. Until then nobody has
// heard of them, so the worst of the last 10 to 20 s counts in LagMax.
func (g *Ledger) Took(now, d int64) { g.took.see(now, d) }

// Links describes every peer whose cursor is kept, sorted by incarnation.
func (g *Ledger) Links(now int64) []LinkStats {
	stats := make([]LinkStats, 0, len(g.links))
	for _, l := range g.links {
		s := LinkStats{Peer: l.peer, Name: l.name, Alive: l.deadAt == 0, InStep: l.state == live, Joining: l.hold || l.state == waiting,
			Behind: g.log.head - l.cursor, Backlog: g.log.entriesAfter(l.cursor), InFlight: l.inFlight(),
			Redials: l.redials, RoundTrip: l.roundTrip.least(now)}
		if l.unanswered != 0 {
			s.SilentFor = now - l.unanswered
		}
		current := l.upAt
		if src := g.sources[l.peer]; src != nil {
			s.SourceSeen, s.HeardAt, s.Lost = src.started, src.heardAt, src.lost
			s.Wall, s.WallKnown = g.wallOf(now, l, src)
			s.Lag, s.LagMax = src.lag, src.worst.most(now)
			if src.currentAt != 0 {
				current = src.currentAt
			}
		}
		s.Overdue = max(now-current-g.cfg.Keepalive, 0)
		s.Lag, s.LagMax = saturate.Add(max(s.Lag, s.Overdue), s.RoundTrip), saturate.Add(max(s.LagMax, s.Overdue), s.RoundTrip)
		s.LagMax = saturate.Add(s.LagMax, g.took.most(now))
		stats = append(stats, s)
	}
	return stats
}

// Quiet reports whether every living peer has acknowledged everything. One of another seed
// or protocol never will: it refuses us, as we do it.
func (g *Ledger) Quiet() bool {
	for _, l := range g.links {
		if l.deadAt == 0 && (l.state != live || l.cursor != g.log.head) && !g.foreign(l) {
			return false
		}
	}
	return true
}

// foreign reports whether a peer was refused and has not answered our HELLO.
func (g *Ledger) foreign(l *link) bool {
	if l.state > greeting {
		return false
	}
	s := g.sources[l.peer]
	return s != nil && s.refused
}

// Heard reports whether every living peer's log is in session with us. One of another seed or
// protocol never will be, nor perhaps one that has not been for JoinTimeout: such are passed
// over, unless there are no others. Then this node is the odd one.
func (g *Ledger) Heard(now int64) bool {
	heard, odd := 0, 0
	for _, l := range g.links {
		s := g.sources[l.peer]
		switch {
		case l.deadAt != 0:
		case s != nil && s.started:
			heard++
		case g.foreign(l) || now-l.upAt > g.cfg.JoinTimeout:
			odd++
		default:
			return false
		}
	}
	return heard > 0 || odd == 0
}

// Number is how much of an origin's log has been applied to every chunk; ok is false if
// none of it.
func (g *Ledger) Number(origin uint64) (n uint64, ok bool) {
	s := g.sources[origin]
	if s == nil || !s.numbers.known() {
		return 0, false
	}
	return s.numbers.least(), true
}

// NumberOf is the same of one chunk.
func (g *Ledger) NumberOf(origin uint64, chunk int) (n uint64, ok bool) {
	s := g.sources[origin]
	if s == nil {
		return 0, false
	}
	return s.numbers.at(chunk).N, s.numbers.at(chunk).known()
}

// Head is the number of the newest drain.
func (g *Ledger) Head() uint64 { return g.log.head }

// Size is the log's entries and their bytes in memory.
func (g *Ledger) Size() (entries, bytes int) { return g.log.entriesAfter(0), g.log.bytes }

// Lost is how many drains of peers this node skipped because they were no longer to
// be had.
func (g *Ledger) Lost() uint64 { return g.lost }

// Forgiven is how many events of this node peers were not told when they were back, or
// would not be: see Config.Stale.
func (g *Ledger) Forgiven() int64 { return g.log.forgiven }

// Gap is the time between two batches on one link now, in nanoseconds: see Pace.
func (g *Ledger) Gap() int64 { return g.gap() }
