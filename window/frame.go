package window

import (
	"math"

	"github.com/stint-go/stint/internal/saturate"
)

// Frame holds the boundaries of three consecutive windows in cluster time: the previous
// window [Before, From), the current window [From, To) and the next window [To, After).
type Frame struct{ Before, From, To, After int64 }

// Frame returns the frame whose current window contains wall. For a calendar limit this
// takes about a microsecond, so reuse the frame while [Frame.Contains] is true.
func (l *Limit) Frame(wall int64) Frame {
	if l.unit != noCalendar {
		return l.dates(wall)
	}
	in := wall % l.per
	if in < 0 {
		in += l.per
	}
	from, to := saturate.Sub(wall, in), saturate.Add(wall, l.per-in)
	return Frame{saturate.Sub(from, l.per), from, to, saturate.Add(to, l.per)}
}

// Contains reports whether wall is in the current window, [From, To). A window whose To is
// math.MaxInt64 never ends.
func (f Frame) Contains(wall int64) bool {
	return f.From <= wall && (wall < f.To || f.To == math.MaxInt64)
}

// left is how much of the frame's window lies ahead of wall, in nanoseconds: at least 1,
// and with a period at most that, which a caller's wall from another window cannot break.
func (l *Limit) left(f Frame, wall int64) int64 {
	if l.unit != noCalendar {
		return max(saturate.Sub(f.To, wall), 1)
	}
	return min(max(saturate.Sub(l.per, saturate.Sub(wall, f.From)), 1), l.per) // To may be cut, at the end of time
}
