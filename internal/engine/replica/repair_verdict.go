package replica

import "github.com/stint-go/stint/gossip"

// Repair decides about a key in two steps. [screen] says whether its two copies can be compared, and
// [verdict] says which one wins. [reconciliation.reconcileKey] gathers their facts and acts on the
// results. "Which copy wins" in README.md has the rules as a table.
//
// A copy's coverage is the set of log records that it includes, and a doubt is its node's note that it may be wrong.
// The journal has the deltas that this node has counted since it requested the donor's copy.
//
// These are the exceptions to the README's table:
//
//   - A donor that may have forgotten usage never lowers a count. If it has evicted keys of the limit, or its
//     definition keeps less usage, the higher count wins.
//   - If both copies are empty buckets with late updates, and differ by at most a burst, the lower debt wins, so that
//     no caller must wait longer than it was told. Between other copies with late updates the higher usage wins. Such
//     a copy can be too low, because a node does not know all of a bucket's past.
//   - A key that changed during the comparison, in a way that the journal cannot repeat, is never lowered. It is
//     compared again instead.
//   - The higher usage wins if the two chunks descend from different copies made by a release without repair. Such
//     a release forgets origins that have left, so the coverages cannot be trusted.
//   - A node keeps its own bucket or sliding log if the winning copy differs only in its dates, by at most two round
//     trips and two sync intervals. Copying dates events later, which would lengthen a caller's wait.
//   - A difference of about one event, from rounding after a conversion or a refund, is evened out but not counted
//     in Stats.Repair.
//   - Only the 2,048 most recent origins can start a repair, and none that has been silent for over 32 days.
//
// The routine comparison overlooks some differences on purpose:
//
//   - It leaves out limits that remember usage for under a minute, because their differences end by themselves.
//   - It leaves out a limit that the two nodes define differently, or whose keys are being evicted.
//   - It lets buckets and sliding logs differ by about a second plus clock drift.
//
// It always notices missed usage of an origin that has left, because that makes the coverages differ.
//
// If the links of a partition heal at different times, the nodes cap a bucket's debt at different times, and the
// lower debt wins. A node can then also skip log records and list the problem possible_loss, although repair
// restores their usage. That is because an origin bounds its log: it keeps only the last two positions that donors
// have offered to that node, and the node may have copied an earlier one.

// keyFacts is what repair knows about this node's copy of a key and the donor's.
type keyFacts struct {
	ranking gossip.Resolution // by coverage, then by doubt
	lacking bool              // the donor's chunk has updates that this node's lacks, or the same ones after fewer merges

	// At most one is set, and only for whole chunks of equal coverage. See refund_overdrawn.go.
	oursOverdrawn, theirsOverdrawn bool

	excluded     bool // the key is not replicated, or the donor's sample leaves it out
	limitDiffers bool // the donor defines the limit differently
	donorLags    bool // it has yet to receive a change to one of the key's holds or overrides
	shortLived   bool // the key's usage lasts less than minCheckedRetention
	donorForgets bool // it has evicted keys of the limit, or its definition keeps less usage

	// The rest comes from comparing the copies, so screen cannot use it.
	higher, lower bool // the donor's usage; the two counts of a sliding window can make it both
	exhausted     bool // both are empty buckets, whose debts differ by at most a burst
	evicted       bool // a full table, on either node, explains the difference
	lacksRefunds  bool // the donor's copy has refunds that this node's lacks
}

// resolution returns the ranking with refunds taken into account: an overdrawn copy ranks last.
func (f *keyFacts) resolution() gossip.Resolution {
	if f.oursOverdrawn && f.ranking != gossip.KeepLocal {
		return gossip.TakePeer
	}
	return f.ranking
}

// A keyAction is what repair does about a key.
type keyAction int

const (
	leaveKey    keyAction = iota // change and count nothing
	skipLimit                    // leave the limit out of routine comparisons with this donor
	compareKey                   // measure the difference, and ask verdict
	keepOurs                     // count this node as ahead, so that it invites the donor to compare
	takeTheirs                   // adopt the donor's copy, even if it is lower
	mergeHigher                  // keep the higher of each count, once each copy has the other's refunds
)

// screen returns compareKey, leaveKey or skipLimit.
func screen(f *keyFacts) keyAction {
	switch {
	case f.excluded:
		return leaveKey
	case f.limitDiffers && !f.lacking:
		// During a rollout, the same takes leave different counts under the old and the new rate. Every pass
		// would find that difference again, and report it as a fault. See
		// TestExpectedDifferencesAreNotRepaired.
		return skipLimit
	case f.lacking, f.resolution() == gossip.TakePeer:
		// The reasons below must not hold these up. After the comparison the chunk counts as
		// repaired, so a key that was left out would not get the missing updates.
		return compareKey
	case f.ranking == gossip.KeepLocal: // ours has less doubt, or has changed since the request
		return leaveKey
	case f.donorLags:
		// This node has settled a hold of 100 with 10, and the donor still counts 100. The higher
		// usage would win and undo the refund, although the donor is about to make it too.
		return leaveKey
	case f.ranking == gossip.ExpectEqual && f.shortLived: // the difference ends by itself
		return leaveKey
	}
	return compareKey
}

// verdict returns the action for a key that has passed screen.
//
// For example, a key has used 30 events of a window here:
//
//	donor  circumstances                                action
//	   50  equal coverage, no doubts                    mergeHigher: 50
//	   20  equal coverage, no doubts                    keepOurs: 30
//	    0  the donor also has a reset that we missed    takeTheirs: 0
//	    0  the same, but it has evicted keys            keepOurs: 30, unless it lists the reset's refund
//	   50  equal coverage, but its copy is overdrawn    keepOurs: 30
func verdict(f *keyFacts) keyAction {
	// Missing information never lowers a count. A canary with a burst of 1,000 keeps only 1,000 of a key's
	// 2,200 events. Its coverage may be the best, but a node that adopted its copy would lose the other
	// 1,200.
	trusted := f.resolution() == gossip.TakePeer && !f.donorForgets

	switch {
	case f.evicted && !f.lacking:
		// A full table makes room for a repaired key by evicting another. The next pass would repair that
		// one, and so on without end. See TestExpectedDifferencesAreNotRepaired.
		return skipLimit

	case f.lacking && trusted: // the donor's coverage includes ours
		return takeTheirs

	// One copy is overdrawn. C gets A's reset before the usage of B that it refunds, so C discards the
	// refund and then counts the usage. If the higher usage won, C would undo the reset on every node.
	case f.theirsOverdrawn && (f.higher || f.lower):
		return keepOurs
	case f.theirsOverdrawn:
		return leaveKey
	case f.oursOverdrawn && trusted:
		return takeTheirs

	case trusted: // the donor's copy has less doubt
		return takeTheirs

	case f.exhausted && !f.lacking && f.resolution() != gossip.ExpectEqual:
		// Both are late. Each node capped the bucket's debt when the late usage reached it, so the node that
		// healed last has the longest wait. If that won, a caller who has waited for another node's
		// RetryAfter would be denied again. See TestStaggeredHealKeepsRetryAfter.
		if f.higher {
			return keepOurs
		}
		return takeTheirs

	case f.higher: // nothing else sets the copies apart, or they conflict
		return mergeHigher

	case f.lower && f.lacksRefunds:
		// In a conflict, the donor has reset 900 events that this node still counts. Its copy is lower, but
		// keeping ours would undo the reset. See TestRefundSurvivesDivergence.
		return mergeHigher

	case f.lower:
		return keepOurs
	}
	return leaveKey
}
