package gossip

// A link is congested if its sessions keep timing out although the peer answers their handshakes.
// The peer then needs longer than Config.Timeout for the frames ahead of its acknowledgement.
// Each new session would send the same backlog and fail in the same way, even after the load has
// dropped. A congested link therefore sends one frame at a time, waits longer, and retransmits
// only what is known to be lost.

// maxStalls caps link.stalls, and with it the timeout at 8 × Config.Timeout.
const maxStalls = 4

// congested ignores the first timeout, which any partition causes.
func (l *link) congested() bool { return l.stalls > 1 }

// timeout returns how long l waits for a response before it redials.
func (g *Ledger) timeout(l *link) int64 {
	if !l.congested() || l.state < linkStartSent {
		return g.cfg.Timeout
	}
	return g.cfg.Timeout << (l.stalls - 1)
}

// timedOut records that l's session is about to end for lack of a response.
func (l *link) timedOut() {
	if l.state >= linkStartSent {
		l.stalls = min(l.stalls+1, maxStalls)
	}
}

// keepsUp reports whether a promptly acknowledges a whole batch, or a PING on an idle link.
func (g *Ledger) keepsUp(now int64, l *link, a *ack) bool {
	prompt := g.cfg.Resend + l.roundTrip.Value()
	if len(l.unacked) == 0 {
		return l.state == linkEstablished && now-a.Echo < prompt
	}
	oldest := &l.unacked[0]
	return a.Number >= oldest.to && (now-oldest.firstAt)/int64(oldest.parts) < prompt
}

// overtaken reports whether a answers a frame that was sent after the unacknowledged one. Streams
// keep their order, so that one is lost.
func (l *link) overtaken(a *ack) bool { return l.congested() && a.Echo > l.resendBase() }
