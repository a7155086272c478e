package cluster_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// A divergence gives two sides updates that they cannot send each other, so no node has them all.
type divergence struct {
	name string
	// run calls before while the nodes are connected, and left and right with a node of each side.
	run func(r *refundRig, before, left, right func(node int))
}

var divergences = []divergence{
	{"newer file starts last", func(r *refundRig, before, left, right func(int)) {
		r.stopWithNewerFileAtC(before, right)
		r.start(nodeA, nodeB)
		left(nodeA)
		time.Sleep(15 * time.Second) // past the time for which new nodes retain their logs
		r.start(nodeC)
	}},
	{"files start seconds apart", func(r *refundRig, before, left, right func(int)) {
		r.stopWithNewerFileAtC(before, right)
		r.open(nodeA, nodeA, nodeB, nodeC)
		time.Sleep(2 * time.Second)
		r.open(nodeB, nodeA, nodeB, nodeC)
		r.awaitReady(nodeA)
		r.awaitReady(nodeB)
		left(nodeB)
		time.Sleep(10 * time.Second)
		r.open(nodeC, nodeA, nodeB, nodeC)
	}},
	{"node added on each side", func(r *refundRig, before, left, right func(int)) {
		r.start(nodeA, nodeB, nodeC)
		before(nodeA)
		r.Net.Split(nodetest.IP(nodeC), nodetest.IP(nodeE))
		time.Sleep(5 * time.Second)
		r.open(nodeD, nodeA)
		r.open(nodeE, nodeC)
		r.awaitReady(nodeD)
		r.awaitReady(nodeE)
		time.Sleep(time.Second)
		left(nodeD)
		right(nodeE)
		time.Sleep(15 * time.Second)
		r.Net.Heal()
	}},
}

// stopWithNewerFileAtC stops three nodes with state files. C stops last, and calls alone before.
func (r *refundRig) stopWithNewerFileAtC(connected, alone func(node int)) {
	r.useFiles()
	r.start(nodeA, nodeB, nodeC)
	connected(nodeA)
	r.stop(nodeA, nodeB)
	alone(nodeC)
	r.stop(nodeC)
}

// eachDivergence runs f with a function that runs the divergence and waits for repair.
func eachDivergence(t *testing.T, modes []string, f func(r *refundRig, diverge func(before, left, right func(node int)))) {
	for _, d := range divergences {
		t.Run(d.name, func(t *testing.T) {
			eachRefundRig(t, modes, func(r *refundRig) {
				synced := func(step func(int)) func(int) {
					return func(node int) {
						step(node)
						r.Sync()
					}
				}
				f(r, func(before, left, right func(int)) {
					d.run(r, synced(before), synced(left), synced(right))
					time.Sleep(20 * time.Second)
				})
			})
		})
	}
}

// A key that only one side touched is exact. One that both used may lose usage, which is reported.
func TestRefundSurvivesDivergence(t *testing.T) {
	testkit.Long(t)
	const onLeft, onRight, usedOnRight refundGroup = "left", "right", "refunded left, used right"
	eachDivergence(t, sharedAndOwner, func(r *refundRig, diverge func(before, left, right func(int))) {
		diverge(func(node int) {
			r.take(node, 900, slices.Concat(onLeft.keys(), onRight.keys(), usedOnRight.keys())...)
			r.take(node, 500, "idle", "used left", "used right", "used by both")
		}, func(node int) {
			r.refund(node, onLeft)
			r.take(node, 100, onLeft.keys()...)
			r.refund(node, usedOnRight)
			r.take(node, 100, usedOnRight.keys()...)
			r.take(node, 100, "used left", "used by both")
		}, func(node int) {
			r.refund(node, onRight)
			r.take(node, 30, usedOnRight.keys()...)
			r.take(node, 30, "used right", "used by both")
		})
		r.checkRefunded(onLeft, 100, 100)
		r.checkRefunded(onRight, 0, 0)
		r.checkRefunded(usedOnRight, 100, 130)
		r.checkUsed(500, 500, "idle")
		r.checkUsed(600, 600, "used left")
		r.checkUsed(530, 530, "used right")
		r.checkUsed(600, 630, "used by both")
		r.checkLossListed(630, "used by both")
	})
}

// One take of another key is all that sets the sides apart.
func TestRefundSurvivesUnrelatedTake(t *testing.T) {
	testkit.Long(t)
	const refunded refundGroup = "refunded"
	eachDivergence(t, sharedOnly, func(r *refundRig, diverge func(before, left, right func(int))) {
		diverge(func(node int) {
			r.take(node, 900, refunded.keys()...)
		}, func(node int) {
			r.refund(node, refunded)
			r.take(node, 100, refunded.keys()...)
		}, func(node int) {
			r.take(node, 1, "other")
		})
		r.checkRefunded(refunded, 100, 100)
		r.checkUsed(1, 1, "other")
	})
}

func TestRefundsOfBothSidesSurviveDivergence(t *testing.T) {
	eachDivergence(t, sharedOnly, func(r *refundRig, diverge func(before, left, right func(int))) {
		diverge(func(node int) {
			r.take(node, 900, "two resets", "reset and return", "two returns")
		}, func(node int) {
			r.reset(node, 900, "two resets")
			r.reset(node, 900, "reset and return")
			r.take(node, 400, "two resets", "reset and return")
			r.returnEvents(node, 300, "two returns")
		}, func(node int) {
			r.reset(node, 900, "two resets")
			r.returnEvents(node, 200, "reset and return")
			r.returnEvents(node, 200, "two returns")
		})
		least := int64(400)
		if r.hasFiles { // the other side's reset does not say whether it followed the file's, so it refunds the 900 again
			least = 0
		}
		r.checkUsed(least, 400, "two resets")
		r.checkUsed(200, 400, "reset and return") // they can refund the same events
		r.checkUsed(400, 400, "two returns")
	})
}

// A state transfer brings a hold and the reset that refunded it, which must apply in that order.
func TestResetOfHoldSurvivesDivergence(t *testing.T) {
	eachRefundRig(t, sharedOnly, func(r *refundRig) {
		r.stopWithNewerFileAtC(func(node int) { r.take(node, 1, "other") }, func(node int) { r.take(node, 1, "other") })
		r.start(nodeA, nodeB)
		r.take(nodeA, 1, "other")
		time.Sleep(15 * time.Second) // past the time for which new nodes retain their logs
		h, err := r.running[nodeA].Hold(r.Context(), "held", r.limit, 500, time.Minute)
		r.must(err)
		r.must(h.Settle(r.Context(), 300))
		r.Sync()
		r.reset(nodeB, 300, "held")
		r.Sync()
		r.start(nodeC)
		time.Sleep(20 * time.Second)
		r.checkUsed(0, 0, "held")
	})
}

// The other side's refund was made before its copy had the usage that the reset refunds.
func TestResetSurvivesSmallRefundOnOtherSide(t *testing.T) {
	testkit.Long(t)
	eachDivergence(t, sharedOnly, func(r *refundRig, diverge func(before, left, right func(int))) {
		side := func(reset, returned string) func(int) {
			return func(node int) {
				h, err := r.running[node].Hold(r.Context(), reset, r.limit, 500, time.Minute)
				r.must(err)
				r.must(h.Settle(r.Context(), 300))
				r.take(node, 1, returned)
				r.Sync()
				r.reset(node, 300, reset)
				r.returnEvents(node, 1, returned)
			}
		}
		diverge(func(node int) { r.take(node, 1, "other") }, side("a", "b"), side("b", "a"))
		r.checkUsed(0, 1, "a", "b")
	})
}
