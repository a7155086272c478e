package store

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/stint-go/stint/internal/engine/breaker"
)

// lossCheckInterval is how often a node without gossip asks whether the backend has lost data.
const lossCheckInterval = int64(5 * time.Second)

// A lossState tracks whether the backend may have lost data. Its atomic times start at the constant never.
type lossState struct {
	// suspectedAt is the last time at which the backend may have lost data: that of a failed call, since the
	// backend may have restarted, or that of a check that found a loss.
	suspectedAt atomic.Int64
	// checkedSuspicion is the value of suspectedAt that the last successful check has covered.
	checkedSuspicion atomic.Int64
	// Leases taken up to leasesForfeitedAt are not refunded; see giveBack.
	leasesForfeitedAt atomic.Int64

	backendCount int64        // the last result of Backend.DataLosses, or notChecked; only for checkLoss
	reported     atomic.Int64 // checks that found a loss which this node cannot restore; see Coordinator.Losses
	nextCheck    int64        // used only by Run
}

// mayHaveLostData reports whether the backend has failed since it last said whether it has lost data.
func (c *Coordinator) mayHaveLostData() bool {
	return c.cfg.DetectsLoss && c.loss.suspectedAt.Load() != c.loss.checkedSuspicion.Load()
}

// pollLoss checks for lost data when that is due. Only a node without gossip polls: it can restore no more
// than its own share of the usage, so it must report a loss.
func (c *Coordinator) pollLoss(ctx context.Context, now int64) {
	state := c.state()
	failing := state.Open() || state.Degraded()
	idle := c.polling.idle.Load() != nil
	if c.gossips() || failing || idle || !lossCheckDue(now, c.loss.nextCheck, c.mayHaveLostData()) {
		return
	}
	c.loss.nextCheck = now + lossCheckInterval
	err := c.checkLoss(ctx)
	if err != nil && !refusal(err) {
		c.loss.nextCheck = now + int64(breaker.ProbeInterval) // no loss is noticed before the first success
	}
}

// lossCheckDue reports whether to check now, if the next routine check is at next. While a loss is
// suspected, unused leases wait for the check, so it may follow the last one after only a ProbeInterval.
func lossCheckDue(now, next int64, suspected bool) bool {
	if suspected {
		last := next - lossCheckInterval
		return now >= last+int64(breaker.ProbeInterval)
	}
	return now >= next
}

// checkLoss asks the backend whether it has lost data. Calls must not overlap; see idlePeriod.
func (c *Coordinator) checkLoss(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, max(c.cfg.Timeout, breaker.ProbeInterval))
	defer cancel()
	suspectedAt := c.loss.suspectedAt.Load() // before the call, which does not cover a failure during it
	count, err := c.cfg.Backend.DataLosses(ctx)
	c.trackLateCall(err)
	if c.loss.backendCount >= 0 && count > c.loss.backendCount {
		suspectedAt = c.executor.Now()
		c.recordLoss(suspectedAt)
	}
	c.loss.backendCount = count
	if err == nil { // takes and pings report failures
		c.loss.checkedSuspicion.Store(suspectedAt)
	}
	return err
}

// recordLoss forfeits the leases, and makes requests carry the usage to restore.
func (c *Coordinator) recordLoss(now int64) {
	c.loss.leasesForfeitedAt.Store(now)
	c.loss.suspectedAt.Store(now)
	if !c.gossips() {
		c.loss.reported.Add(1)
		c.cfg.Logger.Error("strict store may have lost data: nodes without gossip cannot restore all usage")
	}
}
