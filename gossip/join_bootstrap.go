package gossip

// Bootstrap ends the wait for a first peer, as if [Config.First] had been set. It does nothing
// once a peer has come up.
func (g *Ledger) Bootstrap(now int64) {
	if g.join != nil && g.join.firstPeerAt == 0 {
		g.finishJoin(now)
	}
}
