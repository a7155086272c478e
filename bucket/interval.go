package bucket

// Interval returns the time to refill n ≥ 0 events, in nanoseconds, rounded up.
func (l *Limit) Interval(n int64) int64 { return l.span(max(n, 0)).up() }
