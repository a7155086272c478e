package sim

import (
	"fmt"
	"strings"
)

// Mark identifies a rare situation. A full sweep must reach every mark, because a situation that no
// seed reaches is untested.
type Mark int

// Marks.
const (
	Redials       Mark = iota // requested by an engine
	Duplicates                // delivered batches that had already been applied
	Gaps                      // acknowledgements that reported a gap
	Coalesced                 // batches with the start of an earlier one and a different end
	Parts                     // batches in more than one frame
	Stale                     // frames of an old session delivered
	Crossed                   // frames delivered from or to an incarnation that has stopped
	Full                      // log overflows
	OffTheEnd                 // cursors advanced because the log had dropped their records
	Counted                   // frames that caused log records to be counted as lost
	Healed                    // batches of several log records that were the first after a partition
	Restarts                  // of hosts
	Handovers                 // nodes that left after all peers had received their updates
	Compared                  // balances found equal on all nodes
	Windows                   // counts of a window found equal on all nodes
	Logs                      // logs found equal on all nodes
	Discarded                 // deltas discarded as late
	Late                      // deltas that arrived when their window no longer counted
	OwnWindow                 // deltas that arrived after their window and still counted in it
	Over                      // deltas that their origin dropped because their window had ended
	StaleDeltas               // deltas that their origin dropped as stale
	Ahead                     // deltas of the next window
	FarAhead                  // deltas of a later window
	Merged                    // batches of several log records with a key in two windows
	ClockJumps                // clock jumps with unflushed usage
	Refunds                   // refunded takes
	EarlyRefunds              // refunds that arrived before their takes
	Settled                   // holds
	LateSettles               // holds that had expired where they were settled
	HoldsRetired              // settled and forgotten
	HoldsAlike                // the same record on all nodes
	BansReplaced              // bans that replaced an earlier one
	BansAlike                 // active on all nodes
	Resent                    // holds and bans first received in a START
	Transfers                 // installed state transfers
	Behind                    // transfers rejected because a retained log starts after them
	ByMaximum                 // transfers merged by maximum
	PartialMerges             // keys merged from two copies that each lacked updates
	Refusals                  // chunks refused by a donor
	Waived                    // joins after which log records may be lost
	Deadlines                 // state transfers that timed out
	DonorDeaths               // donors that stopped partway through a transfer
	OtherDonors               // transfers continued by another donor
	Together                  // transfers while another node was joining
	Rejoins                   // ready nodes that began to join again
	Diverging                 // batches to a node whose chunks have different sequence numbers
	InPart                    // batches that only some chunks needed
	Files                     // state files read
	Doubtful                  // STARTs to a node with an uncertain sequence number
	Changes                   // of definitions
	ChangedAlike              // windows found equal after a change
	Deferred                  // batches that waited for the usage that they refund
	Canceled                  // deltas canceled by an earlier refund
	Conflicts                 // keys that repair changed although each copy lacked updates
	Repaired                  // keys that repair changed
	marks
)

var markNames = [marks]string{
	Redials: "redial", Duplicates: "duplicate dropped", Gaps: "gap", Coalesced: "resend coalesced with what came after",
	Parts: "batch in several frames", Stale: "frame of an old session", Crossed: "incarnation changed with frames under way",
	Full: "log at its bound", OffTheEnd: "skip off the log's end", Counted: "loss counted", Healed: "heal after which log records had coalesced",
	Restarts: "restart", Handovers: "handover", Compared: "balance equal on all nodes",
	Windows: "window equal on all nodes", Logs: "log equal on all nodes", Discarded: "late usage discarded",
	Late: "amount later than its window", OwnWindow: "late amount in its own window", Over: "amount dropped by its origin as late",
	StaleDeltas: "amount dropped by its origin as stale", Ahead: "amount of the window ahead", FarAhead: "amount of one further ahead",
	Merged: "two windows of a key in one batch", ClockJumps: "jump of the clock with something unsent",
	Refunds: "refund", EarlyRefunds: "refund before its take", Settled: "hold settled",
	HoldsRetired: "hold retired",
	LateSettles:  "hold that expired before its settlement came", HoldsAlike: "hold equal on all nodes",
	BansReplaced: "ban that replaced another", BansAlike: "ban active on all nodes", Resent: "record that a START brought",
	Transfers: "state transfer", Behind: "transfer behind a retained log", ByMaximum: "transfer merged by maximum",
	PartialMerges: "two donors of which each had more", Refusals: "refused chunk", Waived: "join that may lose log records",
	Deadlines: "state transfer timed out", DonorDeaths: "donor gone half-way", OtherDonors: "another donor",
	Together: "concurrent joins", Rejoins: "ready node that joined again", Diverging: "batch to chunks of different numbers",
	InPart: "batch that some chunks had", Files: "state file read", Doubtful: "doubtful number", Changes: "changed limit", ChangedAlike: "window equal after a change",
	Deferred: "deferred batch", Canceled: "delta canceled by a refund", Conflicts: "repair without a complete copy", Repaired: "key changed by repair",
}

// String describes the mark.
func (m Mark) String() string { return markNames[m] }

// Reached counts how often each mark was reached.
type Reached [marks]int

// String lists the counts.
func (r Reached) String() string {
	var s strings.Builder
	for m, n := range r {
		fmt.Fprintf(&s, "\n%9d %v", n, Mark(m))
	}
	return s.String()
}

// reach counts a mark.
func (w *World) reach(m Mark) { w.Stats.Reached[m]++ }
