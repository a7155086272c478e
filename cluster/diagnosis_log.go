package cluster

import (
	"slices"
	"time"
)

// This file decides when a node that may be running, but cannot be reached, is worth a warning.
// A node that stops cannot be reached either, so only a lasting failure is.

const (
	// A link may fail quietTries times in a row without a warning. That takes about quietTime, by which
	// time a member that has stopped is normally down.
	quietTries = 18
	quietTime  = 20 * time.Second

	// silentTime is how long a dead member may be silent without a warning. It outlasts a DNS cache.
	silentTime = 45 * time.Second
)

// keepsFailing reports whether the link to a live member has been failing for too long. tries counts the link's
// failures in a row. For example, a service mesh can reset every stream while it lets the probes pass.
func (c *Cluster) keepsFailing(incarnation uint64, tries int) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	// A member that advertises a closed port is declared dead and rejoins every few seconds, so its tries stay few.
	rec, p := c.roster.records[incarnation], c.peers[incarnation]
	neverOpened := rec != nil && p != nil && p.count.opened.Load() == 0 && time.Since(rec.firstSeen) >= quietTime
	return tries >= quietTries || neverOpened
}

// logSilentMember warns of a dead member that may be behind a partition. err is the timeout of a dial to it.
//
// A frozen process causes no such timeout, because its kernel accepts connections. A member that DNS has dropped, or
// to which a dial has failed with any other error, counts as stopped. So a firewall that rejects both TCP and UDP
// causes no warning. A machine that vanishes looks like a partition, and causes one unless DNS drops it in time.
func (c *Cluster) logSilentMember(incarnation uint64, err error) {
	d := c.Diagnose().Peers[incarnation]
	wasConnected := d.Outbound && d.Inbound // otherwise it was stopping when this node learned of it
	// A replica can vanish before this node has seen it in DNS. Other seeds need not list every member.
	missingInDNS := !d.Listed && slices.ContainsFunc(c.cfg.Join, listsAll)
	stopped := d.Delisted || missingInDNS || c.hasStopped(incarnation)
	if !wasConnected || stopped || d.StateAge < silentTime {
		return
	}
	for _, m := range c.Members() {
		if m.Incarnation == incarnation && m.State == Dead {
			c.peerLog.log(m.Name, "member does not respond: if it is running, the two nodes do not count each other's usage",
				"addr", m.Addr, "err", err, "fix", "if the peer is running, open its gossip port for TCP and UDP")
		}
	}
}

// logUnjoinable warns of the targets that are in [Diagnosis.Unreachable]. errs has an element for each target.
// One target that responds is enough to join through a seed, so tryFailed does not see the others.
func (c *Cluster) logUnjoinable(targets []string, errs []error) {
	if !c.delegate.hadPeer.Load() { // tryFailed warns of the whole seed
		return
	}
	// A DNS cache of one minute outlasts the record of a member that has left, so wait a little longer than that.
	unreachable, lasting := c.Diagnose().Unreachable, c.seeker.failingFor(time.Now(), rejoinTime+quietTime)
	for i, target := range targets {
		if errs[i] != nil && slices.Contains(unreachable, target) && slices.Contains(lasting, target) {
			c.peerLog.log(target, "cannot join an address that a seed lists: if a node runs there, its usage is not counted", "err", errs[i])
		}
	}
}
