package engine

import (
	"math"

	"github.com/stint-go/stint/gossip"
)

const (
	adoptFor = 3_000_000_000 // ns for which the donor's cluster time is used while some peers' clocks are unknown
	never    = math.MinInt64 / 2
)

// updateClock moves cluster time towards the median of all nodes' wall clocks. A joining node
// leaves it unchanged until it adopts the donor's.
func (e *Engine) updateClock(now int64) {
	raw := e.cfg.Wall()
	e.ledger.SetWall(raw)
	e.walls = e.walls[:0]
	for _, l := range e.ledger.Links(now) {
		if l.Alive && l.WallKnown {
			e.walls = append(e.walls, l.Wall)
		}
	}
	if !e.ledger.Joining() && (len(e.walls) == len(e.alive) || now-e.adopted > adoptFor) {
		e.clock.Step(now, raw, e.walls)
		e.adopted = never
	}
	e.table.SetWall(e.clock.Offset())
	e.clockAt = now
}

// Skew returns this node's wall clock minus cluster time, in nanoseconds.
func (e *Engine) Skew() int64 { return e.clock.Skew() }

// windowExpired reports whether an entry's window, and the next one in which it still has
// weight, have ended on every node. An entry of a window shorter than the sync interval can
// expire before it is sent.
func (e *Engine) windowExpired(a gossip.Entry) bool {
	return a.Per != 0 && e.table.Wall(e.clockAt)-a.Start > 3*a.Per
}
