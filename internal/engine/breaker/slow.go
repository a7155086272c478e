package breaker

import "time"

// Slow keeps callers with short deadlines away from a backend that is too slow for them.
//
// A call whose caller stops waiting before the backend's timeout is a miss. Misses must not open a [Breaker], or a few
// impatient callers would suspend the limits of everyone. They cannot be ignored either: each one wastes its caller's
// time, and counts twice until its late reply is refunded, which denies clients that are within their limits.
//
// From the fifth miss in a row, each miss makes callers that cannot wait longer skip the backend for ProbeInterval.
// A reply within the longest missed wait ends the series. Overlapping calls count as one miss.
//
// Like a Breaker, it leaves the time and the locking to its caller. The zero value skips nothing.
type Slow struct {
	misses   int
	lastMiss int64         // when the last counted call ended
	longest  time.Duration // of the missed waits
}

// Miss records a call that had no reply within wait.
func (s *Slow) Miss(started, now int64, wait time.Duration) {
	s.longest = max(s.longest, wait)
	if s.misses == 0 || started >= s.lastMiss {
		s.misses++
		s.lastMiss = now
	}
}

// Reply records how long a reply took. A slow one, as to a background write, says nothing for impatient callers.
func (s *Slow) Reply(took time.Duration) {
	if took <= s.longest {
		*s = Slow{}
	}
}

// Degraded reports whether there are misses. If not, callers need neither Reply nor Skips.
func (s *Slow) Degraded() bool { return s.misses > 0 }

// Open reports whether any callers skip the backend.
func (s *Slow) Open(now int64) bool {
	return s.misses >= failureThreshold && now-s.lastMiss < int64(ProbeInterval)
}

// Skips reports whether a caller that can wait for so long must skip a backend with the given timeout.
func (s *Slow) Skips(now int64, wait, timeout time.Duration) bool {
	margin := s.longest / 4 // requests with equal deadlines arrive with slightly different times left
	return s.Open(now) && wait < timeout && wait <= s.longest+margin
}
