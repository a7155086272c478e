package sim

import (
	"math"

	"github.com/stint-go/stint/internal/engine/ownership"
)

// In a world with shares, a node also allows its share of a key in an open sector, and an owner decides only in a closed
// one. The oracle of owneroracle.go applies unchanged to those decisions.

// shareLimits are like ownerLimits, but a run exhausts some keys and leaves others within a share.
var shareLimits = []Limit{
	{Name: "small", Events: 30, Per: 86400 * Second, Burst: 30, Keys: 3},
	{Name: "daily", Events: 100, Per: 86400 * Second, Burst: 100, Keys: 2},
}

// hasAllShares reports whether n, as the owner of k, has collected its peers' shares.
func (w *ownerWorld) hasAllShares(n *Node, k *key) bool {
	shares := n.engine.Owners().Shares()
	return !w.shares || shares.Count() == 1 || shares.State(w.routes[k.index]) == ownership.Closed
}

// takeShare offers a take to n within its share, and reports whether it was allowed. Beyond that, it has the owner close
// the key's sector.
func (w *ownerWorld) takeShare(n *Node, k *key, events int64) bool {
	gate, hash := n.engine.Owners(), w.routes[k.index]
	count := gate.Shares().Count()
	if count < 2 || gate.Shares().State(hash) != ownership.Open || n.used(k)+events > k.capacity()/count {
		w.closeSector(k)
		return false
	}
	if !w.Take(n.host, Request{k.limit, k.index - w.first[k.limit], events}) {
		return false
	}
	gate.Activity.TookShare(hash)
	w.sharesTaken++

	usage := k.total
	for _, origin := range w.crashed {
		usage -= origin.book.allowed[k.index] - n.appliedOf(origin, k)
	}
	if w.faults < partitions && !w.transferGaveUp() && usage > k.capacity() {
		w.failf("%w: a share of %v has brought key %d to %d events", errWrongCount, n, k.index, usage)
	}
	return true
}

// closeSector has each owner of k close its sector.
func (w *ownerWorld) closeSector(k *key) {
	for _, n := range w.nodes {
		if !n.leaving && w.owns(n, k) {
			n.engine.CloseSector(w.routes[k.index])
			n.wake(w.now)
		}
	}
}

// waitForEveryPeer keeps n's rounds from skipping a peer, so that the oracle needs no tolerance.
func waitForEveryPeer(n *Node) {
	n.engine.SetPatience(ownership.Patience{Silent: math.MaxInt64 / 2, Slow: math.MaxInt64 / 2})
}
