package daemon

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/keyform"
)

// This file finds out which of a caller's requests a limit counts. The rules say that, and usage never does: a
// rules file lists the cases that a request can be, and the limits of each. See [keyform.Rules].

// cases has the cases of one caller under each rules file of the node.
type cases struct {
	byFile map[keyform.Rules]keyform.Cases // only the files that have any
	open   []string                        // the tiers that the caller can have; without tiers, ""
}

func (d *Daemon) casesOf(name string) cases {
	files := cases{byFile: map[keyform.Rules]keyform.Cases{}}
	for _, file := range d.forms.Files() {
		if of := file.Cases(name, d.embedded); of.All != nil {
			files.byFile[file], files.open = of, appendNew(files.open, of.Open...)
		}
	}
	if files.open = slices.DeleteFunc(files.open, func(tier string) bool { return tier == "" }); len(files.open) == 0 {
		files.open = []string{""}
	}
	slices.Sort(files.open)
	return files
}

// tiersOf returns the tiers of the requests that have the key of n. The callers at one address, or in one
// organization, can have any.
func (files cases) tiersOf(n *naming) []string {
	tiers := slices.Clone(files.open)
	for _, use := range n.uses {
		if use.NotByCaller || use.ByAddress && n.isAddress() {
			for _, c := range files.byFile[use.Rules].All {
				tiers = appendNew(tiers, cmp.Or(c.Tier, tiers[0]))
			}
		}
	}
	return slices.Sorted(slices.Values(tiers))
}

// requests is some of a caller's requests.
type requests struct {
	every  bool // as far as the node knows; a middleware may be mounted on only some routes
	cases  map[*keyform.Case]bool
	routes []string // of rules in Go
	logins bool     // those whose secret a guard checks
	takes  bool     // a program's own
}

func (r *requests) any() bool {
	return r.every || len(r.cases) > 0 || r.routes != nil || r.logins || r.takes
}

// union returns the requests that are in any of all.
func union(all ...requests) requests {
	r := requests{cases: map[*keyform.Case]bool{}}
	for _, more := range all {
		r.every, r.logins, r.takes = r.every || more.every, r.logins || more.logins, r.takes || more.takes
		r.routes = appendNew(r.routes, more.routes...)
		maps.Copy(r.cases, more.cases)
	}
	return r
}

// counted returns the requests that the limit of n counts. Of a file's cases, those count that have a matching take.
func (d *Daemon) counted(files cases, n *naming, match func(keyform.Take) bool) (r requests) {
	if len(n.uses) == 0 {
		takes := d.isForTakes(files, n.key().Base)
		return requests{every: !takes, takes: takes}
	}
	tiers, cases := files.tiersOf(n), map[*keyform.Case]bool{}
	for _, use := range n.uses {
		all := files.byFile[use.Rules].All
		counts := func(t keyform.Take) bool { return t.Base == use.Base && match(t) }
		for i, c := range all {
			if (c.Tier == "" || slices.Contains(tiers, c.Tier)) && slices.ContainsFunc(c.Takes, counts) {
				cases[&all[i]] = true
			}
		}
		if !use.Removed && !use.DryRun {
			r = union(r, requests{every: all == nil && use.Routes == nil && !use.Guard, routes: use.Routes, logins: use.Guard, takes: use.OnlyTakes})
		}
	}
	r.cases = cases
	return r
}

// isForTakes reports whether l, which no rule applies, is only for a program's own takes, because others limit its requests.
func (d *Daemon) isForTakes(files cases, l stint.Limit) bool {
	isRule := func(use keyform.Use) bool { return use.Base == "" && !use.Guard && !use.Memory }
	hasRule := slices.ContainsFunc(d.forms.Limits(), func(limit string) bool { return slices.ContainsFunc(d.forms.Uses(limit), isRule) })
	return hasRule || len(files.byFile) > 0 || isBlocked(l) && slices.ContainsFunc(d.listedLimits(), func(l stint.Limit) bool { return !isBlocked(l) })
}

// A scope is the part of one tier's requests that something covers.
type scope struct {
	words string // such as " on /search and POST /export"; empty for every route
	size  int    // 0 for no request; only for comparison
}

// The sizes of scopes. Each stands for more requests than any number of the ones before it.
const (
	sizeOfFew     = 1
	sizeOfPath    = 2
	sizeOfPrefix  = 1 << 10
	sizeOfDefault = 1 << 20
	sizeOfAll     = 1 << 30
)

// scopeIn returns what r covers of a tier's requests.
func (files cases) scopeIn(tier string, r requests) scope {
	if r.every {
		return scope{size: sizeOfAll}
	}
	routes, wholeFiles := slices.Clone(r.routes), 0
	for _, file := range files.byFile {
		var covered, others []string
		for i, c := range file.All {
			switch {
			case c.Tier != tier && c.Tier != "":
			case r.cases[&file.All[i]]:
				covered = append(covered, c.Route)
			default:
				others = append(others, c.Route)
			}
		}
		switch {
		case covered != nil && others == nil:
			wholeFiles++
		case slices.Contains(covered, ""):
			return scope{" on every route except " + enumerate(others, "and"), sizeOfDefault + sizeOf(covered)}
		default:
			routes = appendNew(routes, covered...)
		}
	}
	switch {
	case wholeFiles > 0 && wholeFiles == len(files.byFile):
		return scope{size: sizeOfAll}
	case wholeFiles > 0:
		return scope{" on the routes of its rules file", sizeOfDefault}
	case len(routes) > 0:
		return scope{" on " + enumerate(routes, "and"), sizeOf(routes)}
	case r.logins:
		return scope{" wherever its password or key is checked", sizeOfPrefix}
	case r.takes:
		return scope{" in a program's own takes", sizeOfFew}
	}
	return scope{}
}

func sizeOf(routes []string) (size int) {
	for _, route := range routes {
		if strings.HasSuffix(route, "/") || strings.HasSuffix(route, "...}") {
			size += sizeOfPrefix
		} else {
			size += sizeOfPath
		}
	}
	return size
}

// appendNew appends the items that all lacks.
func appendNew(all []string, items ...string) []string {
	for _, item := range items {
		if !slices.Contains(all, item) {
			all = append(all, item)
		}
	}
	return all
}

// enumerate writes items as in "a, b and c".
func enumerate(items []string, conjunction string) string {
	if last := len(items) - 1; last > 0 {
		return strings.Join(items[:last], ", ") + " " + conjunction + " " + items[last]
	}
	return strings.Join(items, "")
}
