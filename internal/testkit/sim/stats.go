package sim

// Stats counts what a run has seen, so that a sweep can show that it saw everything.
type Stats struct {
	Frames    int // delivered
	Takes     int // admitted
	Refused   int
	Lost      int   // drains that a receiver counted as lost
	Forgiven  int64 // events of charges cut off
	Swallowed int64 // events that a jump of the clock had told of another window, or none
	Given     int64 // events given back
	Holds     int
	Bans      int // and their ends

	Excess  float64 // the largest, in events
	Bound   int64   // the largest, with Options.InTouch
	Nearest float64 // the largest excess ÷ bound, with Options.InTouch

	Reached Reached
}

// Add adds what another run has seen.
func (s *Stats) Add(o *Stats) {
	s.Frames += o.Frames
	s.Takes += o.Takes
	s.Refused += o.Refused
	s.Lost += o.Lost
	s.Forgiven += o.Forgiven
	s.Swallowed += o.Swallowed
	s.Given += o.Given
	s.Holds += o.Holds
	s.Bans += o.Bans
	s.Bound = max(s.Bound, o.Bound)
	s.Excess, s.Nearest = max(s.Excess, o.Excess), max(s.Nearest, o.Nearest)
	for m, n := range o.Reached {
		s.Reached[m] += n
	}
}
