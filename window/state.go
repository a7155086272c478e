package window

import "github.com/stint-go/stint/internal/saturate"

// State is the state of one key under a [Limit]: the counts of three consecutive windows,
// newest first. A count can be negative, because a refund can arrive before its take. It
// can exceed the limit, because nodes allow events before they receive each other's
// updates. The zero value has no usage.
type State struct {
	From   int64 // start of the newest window, in cluster time
	Counts [3]int64
}

// Roll advances s to f and returns the index of the current window in s.Counts.
//
// The index is normally 0. A state that is one window ahead is kept, because a peer's
// clock may be slightly fast, and the index is then 1. If s is further ahead, Roll assumes
// that the clock went backwards and moves its usage into the current window. The key gains
// no events, and does not have to wait for the clock to catch up.
func (l *Limit) Roll(s *State, f Frame) (where int) {
	if s.From == f.From {
		return 0
	}
	return l.roll(s, f)
}

func (l *Limit) roll(s *State, f Frame) int {
	c := s.Counts
	switch from := s.From; {
	case from >= f.After:
		*s = State{f.From, [3]int64{l.fold(c)}}
	case from >= f.To:
		s.From = f.To
		return 1
	case from >= f.From:
		s.From = f.From
	case from >= f.Before:
		*s = State{f.From, [3]int64{0, c[0], c[1]}}
	case l.unit == noCalendar && from >= saturate.Sub(f.Before, l.per):
		*s = State{f.From, [3]int64{0, 0, c[0]}}
	default:
		*s = State{From: f.From}
	}
	return 0
}

// fold is what a state may have had in use, whether its current window was the newest or
// the one before. Two windows that slide are counted as the whole limit at most.
func (l *Limit) fold(c [3]int64) int64 {
	a, b, d := max(c[0], 0), max(c[1], 0), max(c[2], 0)
	used := max(a, b)
	if l.sliding {
		used = max(used, min(max(saturate.Add(a, b), saturate.Add(b, d)), l.events))
	}
	return used
}

// Charge adds n events that another node counted in the window [from, from+per), without
// checking the limit. A negative n is a refund. f is the current frame. Charge reports
// whether the events were counted.
//
// Events count in their own window if it is the next one, the current one, or an earlier
// one that s still holds. Older events are ignored, and events further ahead count in the
// current window. If the sender's boundaries differ, as during a rollout, the events count
// in the window that contains the end of the sender's, or in the current window if that is
// earlier.
func (l *Limit) Charge(s *State, f Frame, from, per, n int64) bool {
	i := l.Roll(s, f)
	end := saturate.Add(from, saturate.Sub(per, 1))
	switch {
	case from == f.To && from < f.After && saturate.Add(from, per) == f.After:
		if i == 0 {
			*s = State{f.To, [3]int64{0, s.Counts[0], s.Counts[1]}}
		}
		i = 0
	case end >= f.From:
	case end >= f.Before:
		i++
	case l.unit == noCalendar && end >= saturate.Sub(f.Before, l.per):
		i += 2
	default:
		return false
	}
	if i >= len(s.Counts) {
		return false
	}
	s.Counts[i] = saturate.Add(s.Counts[i], n)
	return true
}

// AtRest reports whether s can no longer affect a decision at wall or later, so that it
// can be discarded.
func (l *Limit) AtRest(s State, wall int64) bool {
	i := 0 // of the newest window that has a count
	for i < len(s.Counts) && s.Counts[i] == 0 {
		i++
	}
	age := saturate.Sub(wall, s.From)
	switch {
	case i == len(s.Counts):
		return true
	case l.sliding:
		return age >= int64(2-i)*l.per
	case l.unit == noCalendar:
		return age >= int64(1-i)*l.per
	case i > 0:
		return age >= 0
	case age < l.shortest():
		return false
	}
	return wall >= l.Frame(s.From).To
}

// shortest is less than any window of the calendar lasts.
func (l *Limit) shortest() int64 {
	const day = 20 * 3600 * 1_000_000_000
	switch l.unit {
	case Week:
		return 6 * day
	case Month:
		return 27 * day
	}
	return day
}
