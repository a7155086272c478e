package sample

const (
	slice  = 1 << 27 // nanoseconds in which at most
	budget = 1 << 11 // are drawn, or the sample is thinned
	thins  = 30      // at most
)

// A Pace settles how thin a sample must be so that it stays about within 15,000 a second,
// and that it is all there is if there are fewer than that. The zero value draws all.
type Pace struct {
	slice int64
	drawn int
	thin  uint8
}

// Draw says that one more has been drawn, and returns from now on one of how many is to be,
// as a power of two.
func (p *Pace) Draw(now int64) (thin uint8) {
	p.Rest(now)
	if p.drawn++; p.drawn%budget == 0 {
		p.thin = min(p.thin+1, thins)
	}
	return p.thin
}

// Rest is Draw where none has been drawn: it draws more again when few were.
func (p *Pace) Rest(now int64) (thin uint8) {
	gone := now/slice - p.slice
	if gone <= 0 {
		return p.thin
	}
	if p.drawn >= budget/4 {
		gone-- // that slice was busy; those after it were idle
	}
	p.thin -= uint8(min(gone, int64(p.thin)))
	p.slice, p.drawn = now/slice, 0
	return p.thin
}
