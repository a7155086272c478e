// Package rolling tracks the minimum or maximum of recent samples in constant memory.
//
// Times are the caller's monotonic nanoseconds. Zero values are ready to use, and nothing
// is safe for concurrent use.
package rolling

// Max and Min each cover their current period and the one before. The lengths are in nanoseconds.
const (
	periodOfMax = 10_000_000_000
	periodOfMin = 30_000_000_000
)

// Max is the largest sample of the last 10 to 20 seconds.
type Max struct{ periods }

// Observe adds the sample v.
func (m *Max) Observe(now, v int64) {
	m.rotate(now, periodOfMax)
	m.current = max(m.current, v)
	m.hasCurrent = true
}

// Value returns the maximum, or 0 if there is no recent positive sample.
func (m *Max) Value(now int64) int64 {
	m.rotate(now, periodOfMax)
	return max(m.current, m.previous)
}

// Min is the smallest sample of the 30 to 60 seconds up to the latest one. It suits delays
// measured between drifting clocks: old samples expire, but only when new ones arrive.
type Min struct{ periods }

// Observe adds the sample v.
func (m *Min) Observe(now, v int64) {
	m.rotate(now, periodOfMin)
	if m.hasCurrent {
		v = min(v, m.current)
	}
	m.current = v
	m.hasCurrent = true
}

// Empty reports whether there has been no sample.
func (m *Min) Empty() bool { return !m.hasCurrent }

// Value returns the minimum, or 0 if there has been no sample.
func (m *Min) Value() int64 {
	if m.hasPrevious {
		return min(m.current, m.previous)
	}
	return m.current
}

// periods holds one value for each of two consecutive periods.
type periods struct {
	start                   int64 // of the current period
	current, previous       int64
	hasCurrent, hasPrevious bool
}

// rotate advances to the period that contains now.
func (p *periods) rotate(now, length int64) {
	switch elapsed := now - p.start; {
	case !p.hasCurrent && !p.hasPrevious, elapsed >= 3*length: // unused, or long silent: start again
		*p = periods{start: now}
	case elapsed >= 2*length: // both values have expired, but the boundaries stay
		*p = periods{start: p.start + 2*length}
	case elapsed >= length:
		*p = periods{start: p.start + length, previous: p.current, hasPrevious: p.hasCurrent}
	}
}
