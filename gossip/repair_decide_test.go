package gossip

import "testing"

// To reconcile is to compare the table with a peer's snapshot key by key. That corrects counts if the snapshot
// has whole chunks, and only finds differences if it is a sample of their keys.

// The next step of a repair depends on how the local copy relates to the peer's. A node that is ahead invites
// the peer, and one that is behind copies whole chunks. Both first give an origin that can still deliver the
// difference a chance to do so.
func TestNextStep(t *testing.T) {
	for _, c := range []struct {
		facts exchangeFacts
		want  nextStep
	}{
		// Both copies include the same usage.
		{exchangeFacts{relation: relationEqual}, stepReconcile},
		{exchangeFacts{relation: relationEqual, leaving: true}, stepSkip},
		{exchangeFacts{relation: relationEqual, leaving: true, whole: true}, stepReconcile},

		// The local copy includes the peer's. An invitation asks the peer to copy from this node.
		{exchangeFacts{relation: relationAhead}, stepInvite},
		{exchangeFacts{relation: relationAhead, leaving: true, whole: true}, stepInvite},
		{exchangeFacts{relation: relationAhead, deliverable: true}, stepLeaveToOrigin},

		// The peer's copy includes the local one.
		{exchangeFacts{relation: relationBehind}, stepRequestWhole},
		{exchangeFacts{relation: relationBehind, leaving: true}, stepRequestWhole},
		{exchangeFacts{relation: relationBehind, whole: true}, stepReconcile},
		{exchangeFacts{relation: relationBehind, deliverable: true}, stepWait},
		{exchangeFacts{relation: relationBehind, deliverable: true, whole: true}, stepWait},
		{exchangeFacts{relation: relationBehind, deliverable: true, waited: true}, stepRequestWhole},
		{exchangeFacts{relation: relationBehind, deliverable: true, waited: true, whole: true}, stepReconcile},

		// The local copy lacks usage, and the peer's may too.
		{exchangeFacts{relation: relationUnknown}, stepRequestWhole},
		{exchangeFacts{relation: relationUnknown, deliverable: true}, stepWait},

		// Each copy lacks usage that the other includes.
		{exchangeFacts{relation: relationConflict}, stepWait},
		{exchangeFacts{relation: relationConflict, waited: true}, stepRequestWhole},
		{exchangeFacts{relation: relationConflict, waited: true, whole: true}, stepReconcile},
		{exchangeFacts{relation: relationConflict, deliverable: true}, stepLeaveToPeer},
		{exchangeFacts{relation: relationConflict, deliverable: true, waited: true, whole: true}, stepLeaveToPeer},
	} {
		if got := c.facts.nextStep(); got != c.want {
			t.Errorf("%+v: step %d, want %d", c.facts, got, c.want)
		}
	}
}
