package strict

import "time"

// This file decides when a request keeps a copy of its usage; see lua/copies.lua.

// contestedFor is how long a limit stays contested after a script has found another algorithm's record.
const contestedFor = time.Hour

// noteContested records that nodes disagree on the algorithm of p's limit.
func (s *Store) noteContested(p *plan) { s.contested.Store(p.name, s.now().Add(contestedFor)) }

// isContested reports whether the requests of p's limit keep copies. They then declare the "aside" hash at once,
// which saves a round trip, and lose nothing if an earlier release overwrites a record that they have created.
func (s *Store) isContested(p *plan) bool {
	until, ok := s.contested.Load(p.name)
	return ok && s.now().Before(until.(time.Time))
}
