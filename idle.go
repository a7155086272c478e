package stint

import (
	"time"

	"github.com/stint-go/stint/internal/saturate"
)

// The values of Node.activity. Only a node without peers, store and state file leaves inUse.
const (
	inUse  = iota // used since the sync loop's last tick
	unused        // not used since then
	idle          // not used for a whole tick, so the loop has stopped ticking
)

// minIdleSleep is the shortest time between two sweeps of an idle node.
const minIdleSleep = int64(5 * time.Second)

// markUsed must precede an operation that does not lock the engine, so that an idle node first
// catches up with the wall clock. It must stay small enough to inline.
func (n *Node) markUsed() {
	if n.activity.Load() != inUse {
		n.resume()
	}
}

func (n *Node) resume() {
	if !n.activity.CompareAndSwap(unused, inUse) {
		n.withEngine(func(int64) {})
	}
}

// resumeLocked is markUsed for a caller that holds n.mu.
func (n *Node) resumeLocked() {
	switch n.activity.Load() {
	case inUse:
		return
	case idle:
		n.stepLocked()
		n.sampler.Rest(n.now())
		n.wake()
	}
	n.activity.Store(inUse) // last, so that concurrent callers wait for the step
}

// postponeIfIdleLocked moves an idle node's next step to the next expiry. To reclaim memory, the
// node also wakes whenever its idle time has doubled. ticked reports that the loop's timer fired.
func (n *Node) postponeIfIdleLocked(now int64, ticked bool) {
	if ticked && n.activity.CompareAndSwap(inUse, unused) {
		n.usedAt = now
	} else if ticked {
		n.activity.CompareAndSwap(unused, idle)
	}
	if n.activity.Load() == idle {
		sweepAt := saturate.Add(now, max(now-n.usedAt, minIdleSleep))
		n.wakeAt = max(n.wakeAt, min(sweepAt, n.engine.NextExpiry()))
	}
}
