package daemon

import (
	"fmt"
	"slices"
	"strings"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/keyform"
)

// This file tells an operator which of a caller's requests a ban misses. It asks no owner or store.

// sameCaller returns the other limits that count the key of n, in order of their names, each with its reading of that key.
func (d *Daemon) sameCaller(n *naming) (others []*naming) {
	for _, limit := range slices.Sorted(slices.Values(d.forms.Limits())) {
		uses := d.forms.Uses(limit)
		if limit == n.key().Base.Name || isRemoved(uses) || d.forms.IsMemory(limit) {
			continue
		}
		// Under a rules file, a caller has one key, whichever header has named it. An organization is another thing.
		name, bothByCaller := n.name, countsCaller(uses) && countsCaller(n.uses)
		if bothByCaller && n.key().Secret {
			name = n.key().Key
		}
		same := filter(d.candidates(limit, name, uses), func(c candidate) bool {
			return c.Key == n.key().Key && (c.source == n.best[0].source || bothByCaller) && (c.fit >= 0 || c.mayBeID)
		})
		if len(same) > 0 {
			others = append(others, &naming{name: n.name, uses: uses, choice: choice{best: same}})
		}
	}
	return others
}

func countsCaller(uses []keyform.Use) bool { return fromFile(uses) && !countsNoCaller(uses) }

// otherBans returns the other limits under which the key of n is banned.
func (d *Daemon) otherBans(n *naming) (limits []string) {
	for _, other := range d.sameCaller(n) {
		if t := other.key(); d.node.Banned(t.Key, t.Base) {
			limits = append(limits, t.Base.Name)
		}
	}
	return limits
}

// banAdvice says which requests still pass once n is banned, and what would stop them, or returns "".
// Any earlier ban counts, even a short one.
func (d *Daemon) banAdvice(n *naming) string {
	files := d.casesOf(n.name)
	own := files.counted(n, n.counts)
	if own.logins || !own.any() && n.tiers() == nil { // a guard is no route, and other warnings say why none applies a limit
		return ""
	}
	var banned, stopped requests // the latter includes what the rules block
	var usable []*naming
	banned.add(own)
	for _, other := range d.sameCaller(n) {
		t := other.key()
		switch _, overridden := d.node.Override(t.Key, t.Limit); {
		case other.uses[0].Guard:
		case d.node.Banned(t.Key, t.Base):
			banned.add(files.counted(other, other.counts))
		case isBlocked(t.Limit) && !overridden:
			stopped.add(files.counted(other, other.counts))
		case d.canBan(t.Key, t.Base), d.canBan(t.Key, t.Limit):
			usable = append(usable, other)
		}
	}
	stopped.add(banned)

	type miss struct{ scope, remedy string }
	var misses []miss
	tiersOf := map[miss][]string{}
	tiers := d.openTiers(n)
	if tiers == nil {
		tiers, _ = files.tiers()
	}
	for _, tier := range tiers {
		if files.scopeIn(tier, stopped).size < sizeOfAll {
			m := miss{files.scopeIn(tier, banned).words, files.banRemedy(tier, stopped, usable, countsCaller(n.uses))}
			if tiersOf[m] == nil {
				misses = append(misses, m)
			}
			tiersOf[m] = append(tiersOf[m], tier)
		}
	}

	var advice []string
	for _, m := range misses {
		problem := "the caller is banned only" + m.scope
		if m.scope == "" {
			problem = "the caller is not banned"
		}
		if tiersOf[m][0] != "" && (m.scope == "" || len(tiersOf[m]) < len(tiers)) {
			problem += " while its tier is " + enumerate(tiersOf[m], "or")
		}
		advice = append(advice, problem+": "+m.remedy)
	}
	return strings.Join(advice, "; ")
}

// banRemedy names the limit whose ban would deny all requests of a tier, or else all except those that are stopped already.
func (files cases) banRemedy(tier string, stopped requests, usable []*naming, hasBlockList bool) string {
	for _, try := range []struct {
		besides requests
		covers  string
	}{{requests{}, "every route"}, {stopped, "the rest"}} {
		for _, other := range usable {
			r := files.counted(other, other.counts)
			if r.add(try.besides); files.scopeIn(tier, r).size == sizeOfAll {
				return fmt.Sprintf("a ban under %q covers %s", other.key().Base.Name, try.covers)
			}
		}
	}
	if hasBlockList {
		return "to stop all of its requests, list it under block in the rules file"
	}
	return "no limit counts all of its requests"
}

// canBan reports whether l tracks key. An unlimited or blocked limit tracks only keys with an override.
func (d *Daemon) canBan(key string, l stint.Limit) bool {
	_, overridden := d.node.Override(key, l)
	return overridden || l.Algorithm != stint.Unmetered && l.Events > 0
}

// isInOtherTier reports whether the rules file gives a banned caller a tier that lacks the ban's limit.
func (d *Daemon) isInOtherTier(b keyform.Ban) bool {
	n := &naming{name: b.Key, uses: d.forms.Uses(b.Limit)}
	if n.tiers() == nil || isRemoved(n.uses) || isPartial(b) {
		return false
	}
	n.best = d.candidates(b.Limit, b.Key, n.uses)
	_, certain := d.tierNote(n)
	return certain
}
