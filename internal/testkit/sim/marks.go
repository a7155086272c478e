package sim

import (
	"fmt"
	"strings"
)

// Mark is something that a run meets now and then. A sweep is to meet every one of them:
// what no seed comes to is not under test.
type Mark int

// Marks.
const (
	Redials      Mark = iota // asked for by an engine
	Duplicates               // batches delivered that were applied already
	Gaps                     // acknowledgements that asked for what is missing
	Coalesced                // batches sent from where an earlier one began, to another end
	Parts                    // batches in more than one frame
	Stale                    // frames of an old session delivered
	Crossed                  // frames delivered from or to an incarnation that is no more
	Full                     // times a log gave something up
	OffTheEnd                // cursors that it skipped, since what they stood at fell off its end
	Counted                  // frames by which drains were counted as lost
	Healed                   // batches of several drains that were the first after a cut
	Restarts                 // of places
	Handovers                // nodes that left when all had heard them
	Compared                 // balances found equal on all nodes
	Windows                  // counts of a window found equal on all nodes
	Logs                     // logs found equal on all nodes
	Forgave                  // charges cut off, for their news was old
	Late                     // amounts that came when their window no longer counted
	OwnWindow                // amounts that came after their window, and counted in it all the same
	Over                     // amounts that their origin dropped because they were late
	Untold                   // amounts that it dropped as stale
	Ahead                    // amounts of the window ahead
	FarAhead                 // amounts of a window further ahead
	Merged                   // batches with a key in two windows, of several drains
	Swallows                 // jumps of the clock with something unsent
	Refunds                  // takes that were given back
	EarlyRefunds             // refunds that came before what they give back
	Settled                  // holds
	LateSettles              // holds that had expired where they were settled
	HoldsRetired             // settled and forgotten
	HoldsAlike               // the same record on all nodes
	BansReplaced             // bans that took the place of one that was heard before
	BansAlike                // in force on all nodes
	Resent                   // records that were news in a START
	TakenOver                // answers of donors that were booked
	Behind                   // answers that were not taken, since a log is held from further on
	ByMaximum                // answers of which the greater counts were taken
	Vague                    // keys of which two donors each had something that the other had not
	Refusals                 // chunks refused by a donor
	Waived                   // deadlines that a newcomer has let pass, or a donor
	Deadlines                // newcomers that were ready with what there was
	DonorDeaths              // of donors that had given something, and not all
	OtherDonors              // answers of another donor than the one before
	Together                 // answers that came while somebody else joined
	Turned                   // ready nodes that turned newcomer
	Diverging                // batches to a node whose chunks have different numbers
	InPart                   // batches that some chunks took, and some had already
	Files                    // state files read
	Doubtful                 // STARTs to a node that has a doubtful number
	Changes                  // of definitions
	ChangedAlike             // windows found equal after one
	Deferred                 // batches that waited for the usage that they refund
	Canceled                 // deltas that an earlier refund had given back
	Conflicts                // keys that repair changed although each copy lacked updates
	Repaired                 // keys that repair changed
	marks
)

var markNames = [marks]string{
	Redials: "redial", Duplicates: "duplicate dropped", Gaps: "gap", Coalesced: "resend coalesced with what came after",
	Parts: "batch in several frames", Stale: "frame of an old session", Crossed: "incarnation changed with frames under way",
	Full: "log at its bound", OffTheEnd: "skip off the log's end", Counted: "loss counted", Healed: "heal after which drains had coalesced",
	Restarts: "restart", Handovers: "handover", Compared: "balance equal on all nodes",
	Windows: "window equal on all nodes", Logs: "log equal on all nodes", Forgave: "old news forgiven",
	Late: "amount later than its window", OwnWindow: "late amount in its own window", Over: "amount dropped by its origin as late",
	Untold: "amount dropped by its origin as stale", Ahead: "amount of the window ahead", FarAhead: "amount of one further ahead",
	Merged: "two windows of a key in one batch", Swallows: "jump of the clock with something unsent",
	Refunds: "refund", EarlyRefunds: "refund before its take", Settled: "hold settled",
	HoldsRetired: "hold retired",
	LateSettles:  "hold that expired before its settlement came", HoldsAlike: "hold alike on all nodes",
	BansReplaced: "ban that replaced another", BansAlike: "ban in force on all nodes", Resent: "record that a START brought",
	TakenOver: "answer of a donor", Behind: "answer behind what is held", ByMaximum: "answer merged by maximum",
	Vague: "two donors of which each had more", Refusals: "refused chunk", Waived: "waived hold",
	Deadlines: "newcomer ready with what there was", DonorDeaths: "donor gone half-way", OtherDonors: "another donor",
	Together: "two newcomers at once", Turned: "ready node that turned newcomer", Diverging: "batch to chunks of different numbers",
	InPart: "batch that some chunks had", Files: "state file read", Doubtful: "doubtful number", Changes: "changed limit", ChangedAlike: "window equal after a change",
	Deferred: "deferred batch", Canceled: "delta canceled by a refund", Conflicts: "repair without a complete copy", Repaired: "key changed by repair",
}

// String is what is met.
func (m Mark) String() string { return markNames[m] }

// Reached is how often each mark was met.
type Reached [marks]int

// String lists them.
func (r Reached) String() string {
	var s strings.Builder
	for m, n := range r {
		fmt.Fprintf(&s, "\n%9d %v", n, Mark(m))
	}
	return s.String()
}

// reach notes that a run has met something.
func (w *World) reach(m Mark) { w.Stats.Reached[m]++ }
