package differential_test

import (
	"fmt"
	"strings"
)

// An outcome is the final state of a counter.
type outcome struct {
	allowed             bound
	added               int64
	got, want, rounding int64
}

// A summary shows how tightly a test compared the cluster with the reference.
type summary struct {
	runs, failures, faultless int
	checks, exactChecks       int

	keys, bounded int
	// Of the keys with a nonzero bound:
	oneSided int   // the bound is zero in one direction
	wideOpen int   // it allows every count from zero to all events ever added
	inexact  int   // the count differs from the reference
	added    int64 // events
	width    int64 // of the allowed ranges of counts
	errors   int64 // the actual differences

	worstError int64
	worstKey   string // its seed, counts and operations
}

func (s *summary) add(r *run) {
	s.runs++
	s.checks += r.checks
	s.exactChecks += r.exactChecks
	if r.failure != nil {
		s.failures++
	}
	if !r.faulty {
		s.faultless++
	}
	for i, o := range r.outcomes {
		before := s.errors
		s.addKey(o)
		if off := s.errors - before; off > s.worstError {
			c := r.counters[i]
			s.worstError = off
			s.worstKey = fmt.Sprintf("seed %d, where %v counts %d and the reference %d:\n%s", r.seed, c.counterID, o.got, o.want, r.history(c))
		}
	}
}

func (s *summary) addKey(o outcome) {
	s.keys++
	if o.allowed == (bound{}) {
		return
	}
	s.bounded++
	width := min(o.want+o.allowed.over, o.added) - max(o.want-o.allowed.under, 0)
	s.added += o.added
	s.width += width
	if o.allowed.over == 0 || o.allowed.under == 0 {
		s.oneSided++
	}
	if width >= o.added {
		s.wideOpen++
	}
	if !within(o.got, o.want, o.rounding) {
		s.inexact++
		s.errors += max(o.got-o.want, o.want-o.got)
	}
}

func percent[T int | int64](n, of T) string {
	return fmt.Sprintf("%.1f%%", 100*float64(n)/float64(max(of, 1)))
}

func (s summary) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d runs, %d failed, %d without faults\n", s.runs, s.failures, s.faultless)
	fmt.Fprintf(&b, "%s of %d checks required the reference's exact count\n", percent(s.exactChecks, s.checks), s.checks)
	fmt.Fprintf(&b, "%s of %d keys ended with a nonzero bound; of those %d keys:\n", percent(s.bounded, s.keys), s.keys, s.bounded)
	fmt.Fprintf(&b, "  %s had a bound of zero in one direction\n", percent(s.oneSided, s.bounded))
	fmt.Fprintf(&b, "  %s could hold any count from zero to all of their events\n", percent(s.wideOpen, s.bounded))
	fmt.Fprintf(&b, "  %s differed from the reference\n", percent(s.inexact, s.bounded))
	fmt.Fprintf(&b, "  the allowed ranges spanned %s of their events, and the errors %s", percent(s.width, s.added), percent(s.errors, s.added))
	return b.String()
}
