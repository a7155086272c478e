package cluster_test

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
)

// crossingRoles lists the ways to give three operations to three nodes.
var crossingRoles = [][3]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}}

// withLargeTable runs f on three nodes with 50,000 keys, which routine comparisons are slow to cover.
func withLargeTable(t *testing.T, f func(r *refundRig)) {
	const keys = 50_000
	for _, algorithm := range testkit.Sample(t, 1, 2, []string{"token-bucket", "sliding-log", "fixed-window"}) {
		t.Run(algorithm, func(t *testing.T) {
			withRefundRig(t, "1000/720h algorithm="+algorithm, func(r *refundRig) {
				r.configure = func(_ int, cfg *stint.Config) { cfg.MaxKeys = 2 * keys }
				r.start(nodeA, nodeB, nodeC)
				r.delay(nodeA, nodeC, 5*time.Millisecond) // so that nodes see different orders
				for i := range keys {
					r.running[i%3].Allow(strconv.Itoa(i), r.limit)
				}
				time.Sleep(5 * time.Second)
				for _, n := range r.running {
					if got := n.Stats().Keys; got != keys {
						r.Fatalf("%s has %d keys, want %d", n.Name(), got, keys)
					}
				}
				f(r)
			})
		})
	}
}

// cross gives a key 600 events for each assignment of roles, and calls f for all of them at one
// instant. Within five seconds the nodes must agree on a count from least to most, and keep it.
func (r *refundRig) cross(least, most int64, f func(key string, nodes [3]int)) {
	r.Helper()
	var keys []string
	for _, nodes := range crossingRoles {
		keys = append(keys, fmt.Sprint("roles ", nodes))
	}
	r.take(nodeA, 600, keys...)
	time.Sleep(2 * time.Second)
	for i, nodes := range crossingRoles {
		f(keys[i], nodes)
	}
	time.Sleep(5 * time.Second)
	agreed := map[string]int64{}
	for _, key := range keys {
		r.checkUsed(least, most, key)
		agreed[key] = r.counts(key)[0]
	}
	if r.Failed() {
		return
	}
	time.Sleep(5 * time.Second)
	for key, count := range agreed {
		r.checkUsed(count, count, key)
	}
}

// The reset stands. The return refunds nothing more, or up to 300 events of the take.
func TestReturnResetAndTakeCrossInLargeTable(t *testing.T) {
	testkit.Long(t)
	withLargeTable(t, func(r *refundRig) {
		r.cross(100, 400, func(key string, nodes [3]int) {
			r.returnEvents(nodes[0], 300, key)
			r.reset(nodes[1], 600, key)
			r.take(nodes[2], 400, key)
		})
	})
}

// The return applies before or after the usage is capped at the lower burst.
func TestOverrideAndReturnCrossInLargeTable(t *testing.T) {
	testkit.Long(t)
	withLargeTable(t, func(r *refundRig) {
		lower := stint.Limit{Events: 400, Per: r.limit.Per}
		r.cross(100, 300, func(key string, nodes [3]int) {
			r.must(r.running[nodes[0]].SetOverride(r.Context(), key, r.limit, lower, time.Time{}))
			r.returnEvents(nodes[1], 300, key)
		})
	})
}
