package cluster_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// Each node caps a bucket's debt when late usage reaches it. A's links heal first, so its wait ends
// first, and repair must not replace that with the wait of a node that healed later.
func TestStaggeredHealKeepsRetryAfter(t *testing.T) {
	testkit.Long(t)
	const transit = 50 * time.Millisecond // a copy dates its events later by the network delay
	for _, pause := range []time.Duration{time.Second, 3 * time.Second, 15 * time.Second} {
		t.Run(pause.String(), func(t *testing.T) {
			withRefundRig(t, "10/min mode=shared", func(r *refundRig) {
				others := []int{nodeB, nodeC, nodeD}
				r.start(nodeA, nodeB, nodeC, nodeD)
				for i := range r.running {
					r.Net.Split(nodetest.IP(i))
				}
				for i := range r.running {
					r.take(i, 10, "ann")
				}
				time.Sleep(8 * time.Second)
				r.healExcept([2]int{nodeB, nodeC}, [2]int{nodeB, nodeD}, [2]int{nodeC, nodeD})
				for _, i := range others {
					r.awaitSession(nodeA, i)
				}

				wait := func(i int) time.Duration { return r.running[i].Peek("ann", r.limit).RetryAfter }
				if got := wait(nodeA); got < 50*time.Second || got > 66*time.Second {
					r.Fatalf("got a wait of %v with all usage applied, want nearly (10+1)/R = 66s", got)
				}
				promised := time.Now().Add(wait(nodeA))
				time.AfterFunc(pause, r.Net.Heal)
				for time.Now().Before(promised) {
					if longer := wait(nodeA) - time.Until(promised); longer > transit {
						r.Fatalf("the wait grew by %v, %v before its end", longer, time.Until(promised))
					}
					time.Sleep(100 * time.Millisecond)
				}
				time.Sleep(transit)
				for i := range r.running {
					if got := wait(i); got > 0 {
						r.Errorf("node %d still has a wait of %v after that of node 0", i, got)
					}
				}
			})
		})
	}
}

// A long backlog folds the charge into a delta, whose debt B caps. Repair must not prefer B's shorter wait.
func TestHealKeepsDebtOfCharge(t *testing.T) {
	withRefundRig(t, "1000/720h", func(r *refundRig) {
		r.start(nodeA, nodeB)
		r.Net.Split(nodetest.IP(nodeB))
		time.Sleep(time.Minute)
		r.take(nodeB, 1, "ann")
		_, err := r.running[nodeA].Charge(r.Context(), "ann", r.limit, 5000)
		r.must(err)
		for i := range 10_000 {
			h, err := r.running[nodeA].Hold(r.Context(), fmt.Sprint("other", i%20), r.limit, 1, time.Minute)
			r.must(err)
			r.must(h.Settle(r.Context(), 1))
			if i%50 == 0 {
				time.Sleep(100 * time.Millisecond)
			}
		}
		time.Sleep(30 * time.Second)
		r.Net.BreakStreams(nodetest.IP(nodeA), nodetest.IP(nodeB))
		r.Net.Heal()
		time.Sleep(time.Minute)
		r.checkUsed(5000, 5001, "ann")
	})
}
