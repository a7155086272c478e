package ownership

import (
	"cmp"
	"math"
	"slices"
)

// This file is the part of a Machine that closes and opens sectors. It gathers the facts for [sectorFacts.state].
//
// A node closes sectors in a round. It lists them in a notice with a new round number. Each peer stops taking shares
// there, flushes those that it has taken, and echoes the number in a notice that follows its log.

// maxSharers is the most owners that use shares. Among more, no small limit has a share that is worth its rounds.
const maxSharers = 13

// Patience is how long a round waits for a peer, in nanoseconds. A peer that outlasts it is skipped until it has caught
// up, and can exceed a limit by its share.
type Patience struct {
	Silent int64 // since the peer's last frame
	Slow   int64 // in all, because an echo waits behind a log, which lags by several trips on a slow link
}

// sharing is a Machine's state about shares.
type sharing struct {
	shares   *Shares // the latest output
	terms    Terms   // as announced, without Echo
	wanted   Sectors // that keys of this node need closed
	patience Patience
	declined Pause // why this node takes no shares, if it takes none
	due      int64 // when a round's patience can end next
}

func newSharing() sharing {
	return sharing{shares: new(Shares), patience: Patience{Silent: 500_000_000, Slow: 2_000_000_000}, due: math.MaxInt64}
}

// DeclineShares keeps this node, and so its whole cluster, from taking shares.
func (m *Machine) DeclineShares(why Pause) { m.declined, m.dirty = why, true }

// SetPatience replaces the default of 500 ms for a silent peer and 2 s for a slow one.
func (m *Machine) SetPatience(p Patience) {
	m.dirty = m.dirty || p != m.patience && len(m.shares.rounds) > 0
	m.patience = p
}

// SetSlow records whether this node has a slow link.
func (m *Machine) SetSlow(slow bool) {
	m.dirty = m.dirty || slow != m.terms.Slow
	m.terms.Slow = slow
}

// Heard records a frame from a peer.
func (m *Machine) Heard(now int64, from uint64) {
	if i, ok := m.find(from); ok {
		m.members[i].heardAt = now
	}
}

// CloseSectors closes sectors that this node owns.
func (m *Machine) CloseSectors(sectors Sectors) {
	before := m.wanted
	m.wanted.addAll(&sectors)
	m.dirty = m.dirty || m.wanted != before
}

// KeepClosed opens the sectors of [Machine.CloseSectors], except the given ones.
func (m *Machine) KeepClosed(needed Sectors) {
	before := m.wanted
	m.wanted.keepOnly(&needed)
	m.dirty = m.dirty || m.wanted != before
}

// Due returns by when [Machine.Step] must be called, even without input.
func (m *Machine) Due() int64 { return m.due }

// stepShares sets out.Shares. It sets out.Flush if a sector opens or the shares change in size.
func (m *Machine) stepShares(now int64, out *Output) {
	next := new(Shares)
	dividedAmong := m.terms.Owners
	m.terms.Owners, next.count, next.pause = m.divide()
	if dividedAmong != 0 && dividedAmong != m.terms.Owners {
		out.Flush = true
	}

	switch {
	case m.phase != Candidate || next.count == 1:
	case next.pause != NotPaused: // a lasting pause thus costs one round, and not one for each sector
		next.facts.needed = allSectors()
	default:
		next.facts.needed = m.wanted
	}
	for _, p := range m.members {
		next.facts.peerClosed.addAll(&p.received.Terms.Closed)
	}
	if opened := m.closeSectors(now, next); opened {
		out.Flush = true // peers must get all that the owner has allowed before they take shares again
	}

	if !next.equal(m.shares) {
		next.changed = make(chan struct{})
		m.shares, out.Shares = next, next
	}
}

// divide returns the fingerprint of the owners among which this node would divide a key, or 0 if it takes no shares. It
// also returns the results of [Shares.Count] and [Shares.Pause].
func (m *Machine) divide() (owners uint64, count int64, pause Pause) {
	if m.phase != Candidate {
		return 0, 0, PauseMembership
	}
	count, pause = int64(len(m.view.owners)), m.declined
	if count > maxSharers {
		pause = PauseClusterSize
	}
	if pause == NotPaused {
		owners = fingerprint(m.view.owners)
	}

	anyPeer := func(f func(t *Terms) bool) bool {
		return slices.ContainsFunc(m.members, func(p *member) bool { return p.isCandidate() && f(&p.received.Terms) })
	}
	disagree := anyPeer(func(t *Terms) bool { return t.Owners != owners })
	switch {
	case owners == 0 && !disagree:
		return 0, 1, pause
	case m.view.own != Local:
		return owners, 0, cmp.Or(pause, PauseMembership)
	case disagree && anyPeer(func(t *Terms) bool { return t.Owners == 0 }):
		return owners, 0, cmp.Or(pause, PausePeer)
	case disagree:
		return owners, 0, cmp.Or(pause, PauseMembership)
	case count > 1 && (m.terms.Slow || anyPeer(func(t *Terms) bool { return t.Slow })):
		return owners, count, PauseSlowLink
	}
	return owners, count, NotPaused
}

// closeSectors starts a round for the needed sectors of s that are not closed yet, and sets its rounds and awaited sectors.
// A sector stays closed for as long as it is needed or awaited. The result reports whether any has opened.
func (m *Machine) closeSectors(now int64, s *Shares) (opened bool) {
	before, rounds := m.terms.Closed, m.shares.rounds
	if closing := s.facts.needed.without(&before); closing != (Sectors{}) {
		m.terms.Round++
		rounds = append(slices.Clip(rounds), round{number: m.terms.Round, began: now, sectors: new(closing)})
	}
	s.rounds = m.openRounds(now, rounds)
	for _, r := range s.rounds {
		s.facts.awaited.addAll(r.sectors)
	}

	m.terms.Closed = s.facts.needed
	m.terms.Closed.addAll(&s.facts.awaited)
	return before.without(&m.terms.Closed) != Sectors{}
}

// openRounds returns copies of the rounds that still wait for a peer, and sets m.due.
func (m *Machine) openRounds(now int64, rounds []round) (open []round) {
	m.due = math.MaxInt64
	for _, r := range rounds {
		r.awaited = nil
		for _, p := range m.members {
			if !p.owesEcho(r.number) {
				continue
			}
			giveUpAt := min(max(r.began, p.heardAt)+m.patience.Silent, r.began+m.patience.Slow)
			if now >= giveUpAt {
				p.skippedIn = r.number
				continue
			}
			r.awaited = append(r.awaited, p.id)
			m.due = min(m.due, giveUpAt)
		}
		if len(r.awaited) > 0 {
			open = append(open, r)
		}
	}
	return open
}

// owesEcho reports whether p may have shares that a round has not collected, and is not being skipped. A peer that has
// not ceded may not know of this node yet, so its lack of terms says nothing.
func (p *member) owesEcho(round uint64) bool {
	t := &p.received.Terms
	takesShares := p.isCandidate() && (t.Owners != 0 || !p.ceded())
	return takesShares && p.skippedIn <= t.Echo && t.Echo < round
}

// termsFor returns the terms of a notice to p. They are zero unless one of the two takes shares.
func (m *Machine) termsFor(p *member) (t Terms) {
	if m.phase == Candidate && p.isCandidate() && (m.terms.Owners != 0 || p.received.Terms.Owners != 0) {
		t = m.terms
		t.Echo = p.received.Terms.Round
	}
	return t
}

// fingerprint returns a nonzero hash of a set of nodes.
func fingerprint(ids []uint64) (sum uint64) {
	for _, id := range ids {
		sum += rank(id, 0)
	}
	return sum | 1
}
