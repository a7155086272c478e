package bucket

import "github.com/stint-go/stint/internal/saturate"

// Run summarizes a sequence of takes and refunds on one node, for replication. N is the
// net number of events. M is the State.At that the sequence would leave on a full bucket.
// Applying a run computes
//
//	At ← max(At + N·T, M)
//
// The first term covers a bucket that was in use, the second one that was full. Takes
// applied out of order never leave more events remaining than they would in order.
//
// N is negative if refunds exceed takes. M still applies then: a refund to a full bucket
// is lost, but a take after it counts.
//
// Times in a run must be ≥ 0. The zero value is the empty run; a run with N = 0 and M ≠ 0
// is not empty.
type Run struct {
	N, M int64
}

// Extend returns r followed by a take of n events at now. A negative n is a refund.
func (l *Limit) Extend(r Run, now, n int64) Run {
	return Run{saturate.Add(r.N, n), l.shift(max(r.M, now), n)}
}

// Compose returns a run equivalent to applying a and then b, for any state. If T is not a
// whole number of nanoseconds, M is rounded up, so At can be less than 1 ns late but never
// early.
func (l *Limit) Compose(a, b Run) Run {
	return Run{saturate.Add(a.N, b.N), max(l.shift(a.M, b.N), b.M)}
}

// Start returns the run's effective start, M − N·T: the time at which a single take of N
// events would have had the same effect. For a run without refunds, it lies between the
// first and the last take. Nodes send it instead of M because it stays meaningful to a
// receiver with a different rate.
func (l *Limit) Start(r Run) int64 { return l.shift(r.M, -max(r.N, -Never)) }

// RunFrom returns the run of n events with the given effective start. It is the inverse of
// [Limit.Start], with M rounded up by at most 1 ns.
func (l *Limit) RunFrom(n, start int64) Run { return Run{n, l.shift(start, n)} }

// shift is at + n·T in whole nanoseconds, rounded up.
func (l *Limit) shift(at, n int64) int64 { return l.move(span{at, 0}, n).up() }

// move is at + n·T, for an n of either sign.
func (l *Limit) move(at span, n int64) span {
	if n < 0 {
		return l.sub(at, l.span(-max(n, -Never)))
	}
	return l.add(at, l.span(n))
}

// Charge applies a run from another node without checking the limit, and returns the new
// state. A refund never raises the bucket above full.
//
// The run can push the bucket at most debt nanoseconds of refill below empty; see
// [Limit.Debt] and [Limit.DebtStale]. The bound does not reduce existing debt. forgiven is
// the number of the run's events that the bound discarded, rounded down.
func (l *Limit) Charge(s State, now int64, r Run, debt int64) (_ State, forgiven int64) {
	old := span{s.At, s.Rem}
	at := l.move(old, r.N)
	if from := (span{r.M, 0}); from.after(at) {
		at = from
	}
	end := l.add(span{saturate.Add(now, l.all.ns), l.all.rem}, span{max(debt, 0), 0})
	if old.after(end) {
		end = old
	}
	if at.after(end) {
		forgiven = min(l.events(l.sub(at, end)), max(r.N, 0))
		at = end
	}
	return State{at.ns, at.rem}, forgiven
}
