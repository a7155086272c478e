// Package manualclock lets a standalone node follow a clock other than the system's.
package manualclock

import (
	"sync/atomic"

	"github.com/stint-go/stint/cluster"
)

// A Clock becomes a node's clock when it is the node's Config.Transport, which a standalone node
// does not otherwise use. The node's timers still run in real time, so its callers must not wait.
type Clock struct {
	cluster.Transport // nil

	Origin  int64        // Unix nanoseconds at which Elapsed is zero; constant
	Elapsed atomic.Int64 // nanoseconds; must not decrease
}
