package gossip

import "slices"

// A node that cannot reach an origin can copy that origin's usage from a third node. When the link
// recovers, it resumes at the copy's number, so the origin must not coalesce its log across that.
// The donor says so before it acknowledges anything later, while the number is still a boundary.

// bypass tells an origin that Peer was offered the chunks [From, To) with its log up to Number.
type bypass struct {
	Peer, Number uint64
	From, To     int
}

func (m *bypass) encode(e *encoder) {
	e.fields(4)
	e.uint(m.Peer, m.Number, uint64(m.From), uint64(m.To))
}

// offers has the last two numbers offered for each chunk, since the peer may not have taken the last.
type offers [Chunks][2]uint64

func (o *offers) contains(n uint64) bool {
	return o != nil && slices.ContainsFunc(o[:], func(pair [2]uint64) bool { return pair[0] == n || pair[1] == n })
}

// announceBypass sends BYPASS to the origins that deliver to this node and not to the requester.
func (g *Ledger) announceBypass(now int64, requester uint64, m *compare, to int) {
	for _, l := range g.links {
		s := g.partner(now, l)
		if s != nil && !slices.ContainsFunc(m.Numbers, func(n originSeq) bool { return n.origin == l.peer }) {
			h := header{kind: kindBypass, origin: l.peer, peer: g.cfg.Incarnation, session: s.session, nonce: s.nonce}
			g.reply(h, &bypass{Peer: requester, Number: s.applied.at(m.From).N, From: m.From, To: to})
		}
	}
}

func (g *Ledger) handleBypass(donor *link, h header, m *bypass) {
	l := g.link(m.Peer)
	if l == nil || h.session != donor.session || h.nonce != donor.nonce {
		return
	}
	if l.offers == nil {
		l.offers = new(offers)
	}
	for c := m.From; c < min(m.To, Chunks); c++ {
		l.offers[c] = [2]uint64{m.Number, l.offers[c][0]}
	}
}
