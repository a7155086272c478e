package cluster_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

const overtaken refundGroup = "overtaken"

// refundWithoutC partitions C from the others. A then takes 900, B refunds them, and C takes 1.
func (r *refundRig) refundWithoutC() {
	r.start(nodeA, nodeB, nodeC)
	r.Net.Split(nodetest.IP(nodeA), nodetest.IP(nodeB))
	time.Sleep(5 * time.Second)
	r.take(nodeA, 900, overtaken.keys()...)
	r.Sync()
	r.refund(nodeB, overtaken)
	r.take(nodeC, 1, overtaken.keys()...)
	time.Sleep(2 * time.Second)
}

// healCFrom heals the link between C and one node, and the link to the other after a pause.
func (r *refundRig) healCFrom(first, second int, pause time.Duration) {
	r.healExcept([2]int{second, nodeC})
	r.awaitSession(first, nodeC)
	time.Sleep(pause)
	r.Net.Heal()
	time.Sleep(15 * time.Second)
}

// eachBacklogOrder runs f with the usage reaching C first, and with its refund reaching C first.
func eachBacklogOrder(t *testing.T, f func(r *refundRig, first, second int)) {
	t.Run("usage first", func(t *testing.T) {
		eachRefundRig(t, sharedAndOwner, func(r *refundRig) { f(r, nodeA, nodeB) })
	})
	t.Run("refund first", func(t *testing.T) {
		eachRefundRig(t, sharedAndOwner, func(r *refundRig) { f(r, nodeB, nodeA) })
	})
}

// The longer pauses let repair run while C has only one backlog.
func TestRefundSurvivesBacklogsInAnyOrder(t *testing.T) {
	testkit.Long(t)
	for _, pause := range []time.Duration{0, 3 * time.Second, 15 * time.Second} {
		t.Run(pause.String(), func(t *testing.T) {
			eachBacklogOrder(t, func(r *refundRig, first, second int) {
				r.refundWithoutC()
				r.healCFrom(first, second, pause)
				r.checkRefunded(overtaken, 1, 1)
			})
		})
	}
}

// All links heal at once, and one backlog is slower.
func TestRefundSurvivesSlowBacklog(t *testing.T) {
	eachBacklogOrder(t, func(r *refundRig, _, second int) {
		r.refundWithoutC()
		r.delay(second, nodeC, 40*time.Millisecond)
		r.Net.Heal()
		time.Sleep(15 * time.Second)
		r.checkRefunded(overtaken, 1, 1)
	})
}

// C's replacement has its take only from a state transfer, and is unknown to A and B.
func TestRefundSurvivesReplacementOfIsolatedNode(t *testing.T) {
	eachBacklogOrder(t, func(r *refundRig, first, second int) {
		r.refundWithoutC()
		r.open(nodeD, nodeA, nodeB, nodeC)
		r.awaitReady(nodeD)
		r.stop(nodeC)
		r.healExcept([2]int{second, nodeD})
		r.awaitSession(first, nodeD)
		r.Net.Heal()
		time.Sleep(20 * time.Second)
		r.checkRefunded(overtaken, 1, 1)
	})
}

// C's next incarnation has its take only from the state file, and no peer kept a log for it.
// No node has all updates, so the take may be lost.
func TestRefundSurvivesRestartOfIsolatedNode(t *testing.T) {
	eachBacklogOrder(t, func(r *refundRig, first, second int) {
		r.useFiles()
		r.refundWithoutC()
		r.stop(nodeC)
		r.start(nodeC)
		r.healCFrom(first, second, 0)
		r.checkRefunded(overtaken, 0, 1)
		r.checkLossListed(1, overtaken.keys()...)
	})
}

// C takes after it has received B's refund, and before it receives A's usage. An owner would put
// the three in order.
func TestTakeBetweenRefundAndItsUsage(t *testing.T) {
	for _, outage := range []time.Duration{300 * time.Millisecond, 900 * time.Millisecond, 3 * time.Second} {
		t.Run(outage.String(), func(t *testing.T) {
			eachRefundRig(t, sharedOnly, func(r *refundRig) {
				r.start(nodeA, nodeB, nodeC)
				r.Net.Cut(nodetest.IP(nodeA), nodetest.IP(nodeC))
				end := time.Now().Add(outage)
				r.take(nodeA, 900, overtaken.keys()...)
				time.Sleep(110 * time.Millisecond)
				r.refund(nodeB, overtaken)
				time.Sleep(time.Until(end) - 10*time.Millisecond)
				r.take(nodeC, 1, overtaken.keys()...)
				time.Sleep(time.Until(end))
				r.Net.Heal()
				time.Sleep(15 * time.Second)
				r.checkRefunded(overtaken, 1, 1)
			})
		})
	}
}
