package turns

import (
	"time"

	"github.com/stint-go/stint/internal/engine/table"
)

// Facts are what the first waiter of a queue knows when it checks its turn.
type Facts struct {
	Need
	Peek     Peek
	TimeLeft time.Duration // until the caller's deadline, or Never

	OtherNodes int64         // in the cluster
	Ahead      int64         // the events to leave for nodes that are ahead; see [Line.Ahead]
	Joined     bool          // this node is in line
	Poll       time.Duration // see [Line.Poll]
	Lag        time.Duration // see [Line.Lag]
	Unseen     time.Duration // see [Line.Unseen]
	Handover   time.Duration // the time that passing the turn to another node takes

	// Disputed reports that a node ahead has another definition of the limit, as when a new rate is first
	// deployed to one node, the canary.
	Disputed bool
	// ScarcerKey reports that another key of the waiter, in shared mode, has events for fewer calls than this one.
	ScarcerKey bool
}

// An Outcome says whether a waiter has its turn, or why not.
type Outcome uint8

// The outcomes of [Decide].
const (
	Proceed  Outcome = iota + 1 // it has its turn
	Yield                       // a node that is ahead goes first
	Refill                      // the key has too few events
	Announce                    // the events are there, but peers have yet to see this node's claim
	TooLate                     // it could take the events now, but not use them before its deadline
)

// A Decision is the result of [Decide].
type Decision struct {
	Outcome Outcome
	Wait    time.Duration // a lower bound on the time until the events can be used
	Pause   time.Duration // how long to sleep before checking again
	Claim   bool          // this node must be in line

	// Plentiful reports that the key has events to spare for one such call per other node, and for at least one.
	Plentiful bool
	// Spare is the events left when this waiter passes nodes that are ahead; see [Line.Spare].
	Spare int64
}

// Decide reports whether the first waiter of a queue has its turn.
//
// For example, a waiter needs 2 events, and a node ahead of it has claimed 3. With 1 event left, or with 4,
// it must Yield. With 5 it can Proceed, because the other node still gets its 3.
func Decide(f *Facts) Decision {
	d := Decision{Plentiful: f.Peek.OK && f.spare()/f.N >= max(f.OtherNodes, 1)}
	d.Wait, d.Pause = f.Delay(f.Peek)

	// In shared mode, nodes that have not yet seen each other's claims would all take the last events. So a
	// node claims scarce events first, and takes them once it has seen the claims that were made at the same
	// time. See TestWaitersTakeTurns.
	//
	// When a window with many events opens, all nodes in its line would proceed at once, and overshoot a daily
	// quota that has only a few left. So those count as scarce too. See TestWaitAllAcrossMidnight.
	scarce := !d.Plentiful || (f.Joined && f.ScarcerKey)
	mayRace := f.Lag > 0 && scarce

	switch {
	case f.mustYield():
		d.Outcome = Yield
		d.Pause = max(d.Pause, f.Poll, f.claimDelay())
	case d.Pause > 0:
		d.Outcome = Refill
		d.Pause = max(d.Pause, f.claimDelay())
	case mayRace && f.claimDelay() > 0:
		d.Outcome = Announce
		d.Pause = f.claimDelay()
	case f.TimeLeft < d.Wait:
		d.Outcome = TooLate
	default:
		d.Outcome = Proceed
	}
	d.Claim = d.Pause > 0 || mayRace
	if !d.Claim && f.Ahead > 0 && f.Peek.OK {
		d.Spare = max(f.spare(), 0)
	}
	return d
}

// spare returns the events that are left after this waiter and the nodes ahead. It is negative if they do not
// suffice for all.
func (f *Facts) spare() int64 {
	switch {
	case f.Leaky(): // its events are consecutive times, so it has none for two nodes at once
		return -f.Ahead

	// Events that this node leaves at 20/s do not exist for a node at 10/s, whose bucket it would keep empty
	// for ever. So once it has had to join the line, it waits for its turn. Until then its limit has room, and
	// a canary whose daily quota is used up must not stop it. See TestWaitersTakeTurnsWithACanary.
	case f.Disputed && f.Joined:
		return -f.Ahead
	}
	return f.Peek.Remaining - f.N - f.Ahead
}

func (f *Facts) mustYield() bool { return f.Ahead > 0 && f.spare() < 0 && !f.tooFastForTurns() }

// tooFastForTurns reports whether the waiter can go before the nodes ahead, although the key lacks the events for all.
//
// A fast bucket refills in less time than its nodes need to hand over the turn, so waiting for each other
// would waste its rate. They need not wait if it can lend to all of them, or is already full. A node with
// another definition may find neither true. See TestDistantWaitersKeepTheRate.
func (f *Facts) tooFastForTurns() bool {
	if f.Def.Kind != table.Bucket || f.Lag > 0 || f.Disputed {
		return false
	}
	wait, _ := f.Delay(f.Peek)
	missing := f.Ahead
	if f.Peek.OK && !f.Leaky() {
		missing -= f.Peek.Remaining - f.N
	}
	lendsToAll := add(wait, time.Duration(f.Def.Bucket.Interval(missing))) <= Lead
	overflows := f.Peek.ResetAfter == 0 && f.Interval() <= f.Handover
	return lendsToAll || overflows
}

// claimDelay returns how long this node's claim, which may be a new one, must still stand before its waiter takes.
func (f *Facts) claimDelay() time.Duration {
	switch {
	case f.TimeLeft < f.Lag: // a caller whose deadline is too near goes ahead
		return 0
	case f.Joined:
		return f.Unseen
	}
	return f.Lag
}
