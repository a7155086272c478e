package gossip

import (
	"maps"
	"slices"
)

// A rolling replacement just after a partition could remove every complete copy before it has
// spread. A leaving node therefore first confirms that its peers need nothing from it.

const confirmInterval = 250_000_000 // ns between a leaving node's comparisons with one peer

// HandOver reports whether every reachable peer has been found, in its current session, to need no
// repair from this node. If not, [Ledger.Repair] compares with those peers without the usual
// delay. Poll it before [Ledger.Goodbye].
func (g *Ledger) HandOver(now int64) (done bool) {
	if g.repair == nil || g.join != nil {
		return true
	}
	done = true
	for _, l := range g.links {
		s := g.partner(now, l)
		if s == nil || s.repair.confirmed {
			continue
		}
		done = false
		if g.repair.exchange == nil && now >= s.repair.confirmAt {
			s.repair.probe, s.repair.retryAt = true, now
			g.repair.resumeAt, g.repair.wakeAt = now, now
		}
	}
	return done
}

// uniform reports whether all chunks have the same coverage and no late keys, so that comparing
// one of them speaks for all.
func (g *Ledger) uniform() bool {
	return g.sameVectorRun(0) == Chunks && !slices.ContainsFunc(g.repair.doubts[:], doubt.anyLate)
}

// needsUs reports whether a peer may lack something that no live origin can send it.
func (g *Ledger) needsUs(ours coverage, theirs *history) bool {
	if !theirs.uniform || theirs.abridged {
		return !theirs.uniform
	}
	ours.claims = maps.Clone(ours.claims)
	maps.DeleteFunc(ours.claims, func(origin uint64, k claim) bool { return k.live && len(theirs.claims[origin].missing) == 0 })
	ahead, _ := ours.surplus(theirs.coverage, min(g.repair.horizon, g.cfg.MaxMemory))
	return ahead
}
