package ownermode

import "time"

// A partition or a pause can hold a request back until long after its sender has fallen back.
// Executing it then would count its events twice, or let a reset refund later usage. A request
// therefore carries the time at which its sender stops waiting.

// clockRefresh is how often the offsets of peers' clocks are copied from the engine.
const clockRefresh = int64(time.Second)

// peerClocks has the owners that understand deadlines, and what to add to their node time to get ours.
type peerClocks struct {
	offsets map[uint64]int64
	at      int64
}

// refreshClocks must be called with the engine locked.
func (c *Coordinator) refreshClocks(now int64, force bool) {
	if !force && now-c.clocks.Load().at < clockRefresh {
		return
	}
	offsets := make(map[uint64]int64)
	for _, peer := range c.gate.View().Owners() {
		if offset, ok := c.x.Engine.ClockOffset(peer); ok {
			offsets[peer] = offset
		}
	}
	c.clocks.Store(&peerClocks{offsets, now})
}

// deadlineFor returns the deadline of a request that is sent now and awaited for budget, or 0 for none.
func (c *Coordinator) deadlineFor(peer uint64, now int64, budget time.Duration) int64 {
	if _, understands := c.clocks.Load().offsets[peer]; !understands {
		return 0
	}
	return now + int64(budget)
}

// expired reports whether a peer has stopped waiting for a request with the given deadline.
func (c *Coordinator) expired(peer uint64, deadline int64) bool {
	if deadline == 0 {
		return false
	}
	offset, known := c.clocks.Load().offsets[peer]
	if !known {
		c.x.LockEngine()
		offset, known = c.x.Engine.ClockOffset(peer)
		c.x.UnlockEngine()
	}
	return known && c.x.Now()-offset > deadline
}
