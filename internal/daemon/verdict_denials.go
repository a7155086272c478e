package daemon

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/internal/limitname"
)

// This file orders the causes that deny a caller, and writes each as a sentence.

// A denial is what one row does to the requests of some tiers.
type denial struct {
	*lookupRow
	scope
	wait  float64 // seconds, or +Inf
	kind  denialKind
	tiers []string
	sure  bool // those are all the tiers that the caller can have
}

// A denialKind says how much a denial has to do with the caller. The lowest comes first.
type denialKind int

const (
	ofCaller       denialKind = iota // its usage, ban, rate or known tier, or a limit that it shares with everyone
	ofOtherCallers                   // the name is an address or an organization, and they are in another tier
	ofBlockedTier                    // it may be in a tier that allows nobody
	ofBlockedRoute                   // the rules allow nobody on some routes
)

// denials returns the denials of rows. The first is the one that denies the most requests, for the longest.
func (files cases) denials(rows []*lookupRow) (all []denial) {
	for _, r := range where(rows, (*lookupRow).applies) {
		own := files.denialsIn(files.open, r)
		for _, d := range own {
			d.sure = len(d.tiers) == len(files.open)
			if r.blocksAll() && !d.sure {
				d.kind = ofBlockedTier
			} else if r.blocksAll() && !r.ofTier && d.size < sizeOfAll {
				d.kind = ofBlockedRoute
			}
			all = append(all, d)
		}
		if own == nil && !r.blocksAll() {
			for _, d := range files.denialsIn(r.tiers, r) {
				d.kind = ofOtherCallers
				all = append(all, d)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b denial) int {
		return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(b.size, a.size), cmp.Compare(len(b.tiers), len(a.tiers)),
			cmp.Compare(b.wait, a.wait), cmp.Compare(rank(a.Common), rank(b.Common)))
	})
	return all
}

// denialsIn returns one denial for each scope that r has in any of tiers.
func (files cases) denialsIn(tiers []string, r *lookupRow) (all []denial) {
	for _, tier := range tiers {
		for i, w := range r.waits {
			s := files.scopeIn(tier, w.requests)
			switch {
			case s.size == 0, i+1 < len(r.waits) && s == files.scopeIn(tier, r.waits[i+1].requests):
				continue
			case r.condition != "":
				s = scope{words: " in some cases", size: sizeOfFew}
			case r.partOf != "":
				s = scope{words: " for one combination of " + r.partOf, size: min(s.size, sizeOfPrefix)}
			}
			if i := slices.IndexFunc(all, func(d denial) bool { return d.scope == s && d.wait == w.seconds }); i >= 0 {
				all[i].tiers = append(all[i].tiers, tier)
			} else {
				all = append(all, denial{lookupRow: r, scope: s, wait: w.seconds, tiers: []string{tier}})
			}
		}
	}
	return all
}

// deniesAll reports whether rows together deny every route, in every tier that the caller can have.
func (files cases) deniesAll(rows []*lookupRow) bool {
	var denied requests
	for _, r := range rows {
		if r.applies() && r.condition == "" && r.partOf == "" {
			denied = union(denied, r.denies)
		}
	}
	return !slices.ContainsFunc(files.open, func(tier string) bool { return !files.covers(tier, denied) })
}

// markDenials gives each row the wait of its first denial, and marks those that depend on more than the route.
// A ban is certain if every tier denies the caller.
func (files cases) markDenials(rows []*lookupRow) {
	denials, all := files.denials(rows), files.deniesAll(rows)
	for _, r := range rows {
		if i := slices.IndexFunc(denials, func(d denial) bool { return d.lookupRow == r }); i >= 0 && !math.IsInf(denials[i].wait, 1) {
			r.Wait = denials[i].wait
		}
		byTier := slices.ContainsFunc(denials, func(d denial) bool { return d.lookupRow == r && !d.sure })
		r.Conditional = !r.OK && (r.condition != "" || r.Unapplied || byTier && !(r.Banned && all) || r.blocksAll() && !all)
	}
}

// canBeEnded reports whether a change of the caller's key ends d. Otherwise the rules file or a shared key must change.
func (d *denial) canBeEnded() bool {
	rateInFile := d.target.Limit.Name != d.target.Base.Name
	return !d.Common && !d.blocksAll() && !(rateInFile && math.IsInf(d.wait, 1))
}

// sentence says which requests are denied, why, and until when. It has no full stop.
func (d *denial) sentence() string {
	word := "denied"
	if d.Banned && !math.IsInf(d.wait, 1) {
		word = "banned"
	}
	start, tiers := strings.ToUpper(word[:1])+word[1:], enumerate(d.tiers, "or")
	switch {
	case d.kind == ofOtherCallers:
		start = fmt.Sprintf("Callers with this key in the tier %s are %s", tiers, word)
	case !d.sure:
		start = fmt.Sprintf("If its tier is %s, it is %s", tiers, word)
	}
	return start + d.words + ": " + d.cause()
}

// subject names the key that is denied, which need not be the caller.
func (d *denial) subject() string {
	switch {
	case d.Common:
		return "all callers"
	case d.ofAddress && strings.Contains(d.target.Key, "/"):
		return "its network"
	case d.ofAddress:
		return "its address"
	case isAddress(d.target.Key) && strings.Contains(d.target.Key, "/"):
		return "this network"
	case d.kind == ofOtherCallers, d.countsBy != "":
		return "this key"
	}
	return "this caller"
}

// cause says why requests are denied, and until when.
func (d *denial) cause() string {
	limit, who := theLimits(d.lookupRow), d.subject()
	has := who + " has"
	if d.Common {
		has = "all callers together have"
	}
	until := ""
	if !math.IsInf(d.wait, 1) {
		until = ", for another " + roughly(d.wait)
	}

	switch blocked := d.RetryAfter < 0; {
	case d.blocksAll() && d.ofTier && d.sure:
		return fmt.Sprintf("this caller is in the tier %s, which allows no requests until the rules file changes", enumerate(d.tiers, "or"))
	case d.blocksAll() && d.ofTier:
		return "that tier allows no requests"
	case d.blocksAll():
		return limit + " allows nobody"
	case blocked && d.Temporary:
		return fmt.Sprintf("a temporary override allows %s no requests under %s%s", who, limit, until)
	case blocked && d.target.Limit.Name != d.target.Base.Name:
		return fmt.Sprintf("the rules file allows %s no requests under %s", who, limit)
	case blocked:
		return fmt.Sprintf("an override allows %s no requests under %s", who, limit)
	case d.OK && until != "":
		return fmt.Sprintf("%s only %d left under %s, and a request costs more%s", has, d.MaxCost, limit, until)
	case until == "":
		return fmt.Sprintf("a request costs more than %s ever allows %s", limit, who)
	case d.Banned && d.BanLeft > 0 && roughly(d.BanLeft) != roughly(d.wait) && d.wait > d.BanLeft:
		return fmt.Sprintf("the ban under %s ends in %s, but %s also used up that limit%s", limit, roughly(d.BanLeft), has, until)
	case d.Banned:
		return fmt.Sprintf("%s a ban under %s%s", has, limit, until)
	case d.WaitsFor == api.EventStore:
		return fmt.Sprintf("Redis is unavailable, so %s denies every caller until it is back", limit)
	case d.WaitsFor == api.EventOwner:
		return fmt.Sprintf("the node that counts this caller under %s is unavailable", limit)
	case d.WaitsFor == api.EventSlot:
		return fmt.Sprintf("%s as many jobs running as %s allows, until one ends", has, limit)
	}
	return has + " used up " + limit + until
}

// roughly writes a duration in the largest unit of which it has at least two, as the page's rows do.
func roughly(seconds float64) string {
	n, unit := max(seconds, 1), "s"
	for i, length := range []float64{60, 3600, 86400} {
		if seconds >= 2*length {
			n, unit = seconds/length, []string{"min", "h", "days"}[i]
		}
	}
	if n < 10 {
		return fmt.Sprint(math.Round(n*10)/10, " ", unit)
	}
	return fmt.Sprint(math.Round(n), " ", unit)
}

// theLimits names the limits of rows. A caller's own limit in a rules file has the name of its base.
func theLimits(rows ...*lookupRow) string {
	var names []string
	for _, r := range rows {
		names = append(names, limitname.Of(r.target.Base))
	}
	return limitsNamed(distinct(names))
}

func limitsNamed(names []string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = strconv.Quote(name)
	}
	if len(names) > 1 {
		return "the limits " + enumerate(quoted, "and")
	}
	return "the limit " + quoted[0]
}
