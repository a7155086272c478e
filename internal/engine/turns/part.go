package turns

import (
	"time"

	"github.com/stint-go/stint/internal/saturate"
)

// A State is where a waiter stands at one of its keys.
type State uint8

// The states of a [Part]. A waiter with one key passes only New, Queued, HasTurn, Booked and Done.
const (
	New            State = iota // it has not joined the key's queue
	Queued                      // it is in the queue, and has not had its turn
	HasTurn                     // it has had its turn since it joined, and keeps its place at the front
	Booked                      // it is at the front, and its events are taken
	Released                    // it has had its turn and left the queue, and will take without another
	ReleasedBooked              // it was Released, and its events are taken
	SentBack                    // it must queue again, which it can even if the queue is full
	Done                        // the call has ended
)

// An Event changes a [State].
type Event uint8

// The events of a [Part].
const (
	Join     Event = iota // it enters the queue
	GetTurn               // [Decide] has returned Proceed
	Book                  // it has taken its events, or inherited those of the waiter before it
	Cancel                // it gives its events back
	Release               // it keeps its turn, but leaves its place and events to others until the waiter takes
	Miss                  // others have taken the events that it released
	Withdraw              // the waiter has no turn at an earlier key, so it may keep nothing at this one
	Serve                 // the caller uses the events
	GiveUp                // the call has failed
)

// transitions is the whole state machine. An event that a state does not list leaves it unchanged.
//
// Withdraw also ends a released turn. Otherwise the waiters of all nodes, woken together at an earlier key,
// would take the same events of this one. See TestWaitAllSharesARenewedWindow.
var transitions = [Done + 1][GiveUp + 1]State{
	New:            {Join: Queued, GiveUp: Done},
	Queued:         {GetTurn: HasTurn, Book: Booked, Withdraw: SentBack, GiveUp: Done},
	HasTurn:        {Book: Booked, Release: Released, Withdraw: SentBack, GiveUp: Done},
	Booked:         {Serve: Done, Cancel: HasTurn, Release: Released, Withdraw: SentBack, GiveUp: Done},
	Released:       {Book: ReleasedBooked, Miss: SentBack, Withdraw: SentBack, GiveUp: Done},
	ReleasedBooked: {Serve: Done, Cancel: Released, Release: Released, Withdraw: SentBack, GiveUp: Done},
	SentBack:       {Join: Queued, GiveUp: Done},
}

// InQueue reports whether a part in this state has a place in the key's queue.
func (s State) InQueue() bool { return s == Queued || s == HasTurn || s == Booked }

// HasEvents reports whether its events are taken, and not yet used or given back.
func (s State) HasEvents() bool { return s == Booked || s == ReleasedBooked }

// IsReleased reports whether it takes its events without a place or another turn.
func (s State) IsReleased() bool { return s == Released || s == ReleasedBooked }

// A Part is the progress of a waiter at one key. The zero value is New.
//
// A waiter for several keys gets its turns one after another. While it waits at one key, its place at another
// keeps that key's events from everyone behind it. If it never kept a place, callers of each key alone would
// starve it; if it always did, a slow key would idle a fast one. So:
//
//  1. It releases a place at once if it can expect the events without one ([Part.NeedsPlace]).
//  2. Otherwise it keeps the place for a wait that wastes little of that key ([Part.Patience]).
//  3. Each time that released events are gone when it needs them, it queues again, with twice the patience.
type Part struct {
	state     State
	misses    int  // how often released events were gone
	plentiful bool // see [Decision.Plentiful]

	dueAt     int64 // when its events were expected at the last check, if no node was ahead; otherwise 0
	overtaken bool  // see [Part.Overtaken]
}

// State returns the part's state.
func (p *Part) State() State { return p.state }

// Apply changes the state by e.
func (p *Part) Apply(e Event) {
	next := transitions[p.state][e]
	if next == New { // not listed: no event leads back to New
		return
	}
	p.state = next
	if e == Miss {
		p.misses++
	}
}

// Observe records what a check of its turn has shown of the key. now is in nanoseconds, and positive.
func (p *Part) Observe(d Decision, now int64) {
	p.plentiful = d.Plentiful
	expected := p.dueAt
	p.dueAt = 0
	if d.Outcome == Refill {
		p.dueAt = saturate.Add(now, int64(d.Wait))
	}
	if expected != 0 && p.dueAt-expected > int64(time.Millisecond) {
		p.overtaken = true
	}
}

// Overtaken reports whether its wait has grown while it was first in line, because callers that do not queue use the key too.
func (p *Part) Overtaken() bool { return p.overtaken }

// NeedsPlace reports whether a part that has its turn must stay in the queue. It need not at a plentiful key, or
// the users of a common quota would queue behind each other's slower keys. See TestWaitAllDoesNotHoldUpOtherKeys.
//
// Even there it stays if it would lose a booking, if the key has disappointed it before, or if its node has
// joined the key's line, which means that the key was scarce a moment ago.
func (p *Part) NeedsPlace(joined bool) bool {
	return p.state == Booked || !p.plentiful || p.misses > 0 || joined
}

// Patience returns the longest wait at another key for which the part keeps its place or its events. That is
// about as long as its own key, which has the rate r, needs for an event. Each attempt compares it with the
// wait that remains, so time already spent does not count.
func (p *Part) Patience(r Rate) time.Duration {
	patience := r.Recovery()
	// A key with events to spare could serve others meanwhile, and a daily quota would hold them up for
	// hours. See TestWaitAllDoesNotHoldUpARenewedQuota.
	switch {
	case p.plentiful && r.IsQuota():
		patience = Lead
	case p.plentiful:
		patience = min(patience, Recheck)
	}
	return multiply(max(patience, Lead), 1<<min(p.misses, 62)) // each miss doubles it; 1<<63 would overflow
}
