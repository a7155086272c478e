package daemon

import (
	"fmt"
	"slices"
	"strings"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/internal/keyform"
	"github.com/stint-go/stint/internal/limitname"
)

// This file says what a lookup has not checked.

// A gap says why a limit could deny a request although a lookup shows no denial. The zero gap means that it cannot.
type gap struct {
	partial bool   // some of the caller's keys were read
	lookUp  string // what to look up instead
	lacksIn string // the limit, if it counts by the caller or the address that the lookup lacks
}

// gapOf returns the gap in l, which has read n. anyRead reports that it has read some keys.
func (d *Daemon) gapOf(l *lookup, n *naming, files cases, counted requests, anyRead bool) gap {
	best, base := n.best[0], limitname.Of(n.key().Base)
	isWhole := n.fits() && (best.values > 1 || best.fit >= keyform.Stored)
	stateless := where(l.rows, (*lookupRow).hasState) == nil
	var byAddress, byCaller bool
	for _, use := range n.uses {
		applies := !use.DryRun && !use.DryRoutes && !use.Removed && !use.Unrouted && !use.OnlyTakes && !use.NotByCaller
		for _, shape := range files.shapesOf(use) {
			byAddress = byAddress || slices.Contains(shape, keyform.Address)
			hasName := base != l.limit && files.names || slices.Contains(shape, keyform.Other) || slices.Contains(shape, keyform.Argument)
			byCaller = byCaller || applies && hasName && (use.Rules == nil || files.byFile[use.Rules].All != nil)
		}
	}

	switch names := files.namesUnder(n.uses); {
	case files.Caller == "" && files.Address != "" && byCaller && (n.isAddress() || stateless || n.hasParts()):
		return gap{partial: n.isAddress(), lacksIn: base}
	case base != l.limit || !counted.any():
	case files.Address == "" && byAddress && !(isWhole && n.hasParts()) && !(n.fits() && best.fit >= keyform.Stored):
		return gap{partial: anyRead, lacksIn: base}
	case files.Caller != "" && files.Address != "" && n.name != names[len(names)-1]: // the last name has the limit's gap
	case n.hasParts() && !isWhole, !anyRead:
		return gap{partial: anyRead, lookUp: n.wholeKey()}
	case countsNoCaller(n.uses) && stateless: // such as an organization
		return gap{partial: true, lookUp: n.wholeKey()}
	case best.Limit.Mode == stint.Local && d.node.Addr() != "":
		return gap{partial: true, lookUp: "this key on each node, because with mode=local each has its own count"}
	}
	return gap{}
}

// wholeKey says what an operator must look up under the limit of n.
func (n *naming) wholeKey() string {
	forms := n.forms()
	isUnnamed := forms == "" || slices.Contains(strings.Fields(forms), keyform.Unnamed)
	switch wildcard, inPath := strings.CutPrefix(forms, "path "); {
	case isUnnamed:
		return "its key as stint top lists it"
	case n.hasParts():
		return "its " + forms + ", separated by spaces"
	case inPath:
		return "the value of {" + wildcard + "} in its URL"
	}
	return "its " + forms
}

// gapAdvice returns one sentence for each thing to look up instead, which names the limits that it would check.
// It omits those that are known to deny the caller.
func (f findings) gapAdvice() (sentences []string) {
	var order []string
	limits := map[string][]string{}
	for _, l := range f.gaps {
		if what := l.gap.lookUp; what != "" && !slices.ContainsFunc(l.rows, func(r *lookupRow) bool { return r.denies.any() }) {
			order, limits[what] = appendNew(order, what), append(limits[what], l.limit)
		}
	}
	for _, what := range order {
		sentences = append(sentences, fmt.Sprintf("This caller may still be denied by %s: look up %s.", limitsNamed(limits[what]), what))
	}
	return sentences
}

// doubt returns a sentence if the missing caller or address could change the result, and otherwise "".
func (f findings) doubt() string {
	switch {
	case f.listed == api.ListedBlock, f.files.Caller+f.files.Address == "", !f.missingValueMatters():
		return ""
	case f.files.Address == "":
		return "Add its address, which could change that."
	}
	return "That is for anonymous requests: add the caller's key or ID."
}

// missingValueMatters reports whether a list, a tier or a limit goes by the value that the lookup lacks.
func (f findings) missingValueMatters() bool {
	files := f.files
	mayBeExempt := files.allows && f.listed == "" && files.denials(f.rows) != nil
	if files.blocks || mayBeExempt {
		return true
	}

	hasGap := func(r *lookupRow) bool {
		return slices.ContainsFunc(f.gaps, func(l lookup) bool { return l.gap.lacksIn == limitname.Of(r.target.Base) })
	}
	byLimit := slices.ContainsFunc(f.gaps, func(l lookup) bool { return l.gap.lacksIn != "" })
	if files.Caller != "" {
		return byLimit && !files.deniesAll(f.rows)
	}
	byTier := files.names && len(files.every) > 1 && f.listed == ""
	byAddress := slices.DeleteFunc(slices.Clone(f.rows), hasGap) // only their denials hold for every caller
	return (byLimit || byTier) && !files.withAnyCaller().deniesAll(byAddress)
}
