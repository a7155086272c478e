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

// banAdvice says which requests still pass once n is banned, and what would stop them, or returns "".
// Any earlier ban counts, even a short one.
func (d *Daemon) banAdvice(n *naming) string {
	files := d.casesOf(d.requestOf(n.name))
	if own := d.counted(files, n, n.counts); own.logins || !own.any() && !n.ofTiers() {
		return "" // a guard is no route, and other warnings say why none applies a limit
	}
	who, anonymous := "the caller is", files
	if files.Caller == "" && n.isAddress() { // the ban of an address is meant for all of its callers
		files = files.withAnyCaller()
		who, anonymous.open = "a caller with another key or ID at this address is", files.open
	}
	banned := d.counted(files, n, n.counts)
	var blocked requests
	var usable []cover
	for _, other := range d.sameCaller(n) {
		t, counted := other.key(), d.counted(files, other, other.counts)
		switch _, overridden := d.node.Override(t.Key, t.Limit); {
		case other.uses[0].Guard:
		case d.node.Banned(t.Key, t.Base):
			banned = union(banned, counted)
		case isBlocked(t.Limit) && !overridden:
			blocked = union(blocked, d.counted(anonymous, other, other.counts))
		case d.canBan(t.Key, t.Base), d.canBan(t.Key, t.Limit):
			usable = append(usable, cover{t.Base.Name, counted})
		}
	}
	stopped := union(blocked, banned)

	type miss struct {
		scope
		remedy string
	}
	var misses []miss
	tiersOf := map[miss][]string{}
	tiers := files.tiersOf(n)
	for _, tier := range tiers {
		if !files.covers(tier, stopped) {
			m := miss{files.scopeIn(tier, banned), files.banRemedy(tier, usable, stopped, countsCaller(n.uses))}
			if tiersOf[m] == nil {
				misses = append(misses, m)
			}
			tiersOf[m] = append(tiersOf[m], tier)
		}
	}

	var advice []string
	for _, m := range misses {
		problem := "the caller is banned only" + m.words
		if m.except != "" {
			problem = "the ban does not cover " + m.except
		} else if m.words == "" {
			problem = who + " not banned"
		}
		if tiersOf[m][0] != "" && (m.words == "" && files.Address == "" || len(tiersOf[m]) < len(tiers)) {
			problem += " while its tier is " + enumerate(tiersOf[m], "or")
		}
		advice = append(advice, problem+": "+m.remedy)
	}
	return strings.Join(advice, "; ")
}

// A cover is what one more ban would stop.
type cover struct {
	limit string
	requests
}

// banRemedy names the first of usable that stops all requests of a tier, or else all that are not stopped yet.
func (files cases) banRemedy(tier string, usable []cover, stopped requests, hasBlockList bool) string {
	if i := slices.IndexFunc(usable, func(c cover) bool { return files.covers(tier, c.requests) }); i >= 0 {
		return fmt.Sprintf("a ban under %q covers every route", usable[i].limit)
	}
	if i := slices.IndexFunc(usable, func(c cover) bool { return files.covers(tier, c.requests, stopped) }); i >= 0 {
		return fmt.Sprintf("a ban under %q covers the rest", usable[i].limit)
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
	if !n.ofTiers() || isRemoved(n.uses) || isPartial(b) {
		return false
	}
	n.best = d.candidates(b.Limit, b.Key, n.uses)
	_, certain := d.tierNote(n)
	return certain
}
