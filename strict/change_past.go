package strict

// A hold can outlive the definition under which it was made. Its refund must then leave out the events
// that have refilled or expired under each definition since, so the request lists them for the script.

// listPast sets the earlier definitions of a request that may refund a hold.
func (s *Store) listPast(req *request) {
	req.change.past = nil
	if !req.change.happened() || !req.needsAside() {
		return
	}
	s.completeHistory(req)
	h := req.change.history
	if corrected := req.retry.conversion.history; corrected != nil {
		h = corrected
	}
	req.change.past = h.encodePast(s.offset.Load())
}

// encodePast encodes the number of replaced definitions and then each, oldest first, for outlived and
// regained in lua/holds.lua. offset is Redis's clock minus the local one, in µs.
func (h history) encodePast(offset int64) []byte {
	b := []byte{0} // the number of definitions that follow
	for i := 1; i < len(h); i++ {
		p, next := h[i-1].plan, h[i].plan
		if p.countsLike(next) {
			continue
		}
		align, back := p.retention(next, h[i].since.UnixMicro()+offset)
		age := max(h.ageAtLastChange(i), 0)
		b = doubles(b, uint64(age), p.rate.num, p.rate.base, uint64(align), uint64(back), oneIf(p.movesEvents(next)))
		b[0]++
	}
	return b
}

// countsLike reports whether events refill or expire under next just as under p. At most a window's
// or log's number of events differs then, which does not affect a refund.
func (p *plan) countsLike(next *plan) bool {
	return !p.movesEvents(next) && p.kind == next.kind && p.per == next.per && p.bucket == next.bucket && p.queue == next.queue
}

// movesEvents reports whether a change from p to next makes the key's events count from the time of
// the change. Otherwise they keep their own time, or their window.
func (p *plan) movesEvents(next *plan) bool {
	if p.isWindow() {
		return !p.hasWindowsOf(next)
	}
	return p.kind != next.kind
}

func (p *plan) isWindow() bool { return p.kind == kindFixed || p.kind == kindSliding }

// hasWindowsOf reports whether two windows have the same bounds.
func (p *plan) hasWindowsOf(next *plan) bool {
	allBoundsKnown := p.onlyWindow == bounds{} && next.onlyWindow == bounds{}
	return p.isWindow() && next.isWindow() && allBoundsKnown && p.window.SameCut(&next.window)
}

// retention says which events still counted under p when next replaced it at end: those since end,
// rounded down to a multiple of align unless that is 0, less back. All are µs. For a period of a
// minute that ends at 12:00:20, those are the events
//
//	of a log                                           after 11:59:20
//	of a fixed window                                  since 12:00:00
//	of a sliding window, if next has the same windows  since 11:59:00
func (p *plan) retention(next *plan, end int64) (align, back int64) {
	switch {
	case p.kind == kindBucket: // the script uses its rate instead
		return 0, 0
	case p.kind == kindLog:
		return 0, p.per - 1
	case p.onlyWindow != bounds{} && end >= p.onlyWindow.to: // the record's window had ended, with all its events
		return 0, 0
	case p.calendar: // its windows start at no multiple of a period
		return 0, end - p.boundsAt(end).from
	case p.kind == kindSliding && !p.movesEvents(next):
		return p.per, p.per
	}
	return p.per, 0
}
