package daemon

import (
	"slices"
	"strings"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/keyform"
)

// This file finds out which of a caller's requests a limit counts. The rules say that, and usage never does: a
// rules file lists the cases that a request can be, and the limits of each. See [keyform.Rules].

// cases has the cases of one caller under each rules file of the node.
type cases struct {
	byFile    map[keyform.Rules][]keyform.Case // only the files that have any
	hasRoutes bool                             // a file or a rule in Go limits requests, so other limits are for a program's takes
	allowsAny bool                             // some limit is not blocked
}

func (d *Daemon) casesOf(name string) cases {
	files := cases{byFile: map[keyform.Rules][]keyform.Case{}}
	for _, file := range d.forms.Files() {
		if all := file.Cases(name, d.embedded); all != nil {
			files.byFile[file] = all
		}
	}
	files.allowsAny = slices.ContainsFunc(d.listedLimits(), func(l stint.Limit) bool { return !isBlocked(l) })
	isRule := func(use keyform.Use) bool { return use.Base == "" && !use.Guard && !use.Memory }
	files.hasRoutes = len(files.byFile) > 0 || slices.ContainsFunc(d.forms.Limits(), func(limit string) bool {
		return slices.ContainsFunc(d.forms.Uses(limit), isRule)
	})
	return files
}

// tiers returns the tiers that the caller can have, which is at least one, and the others. Without tiers, it has the tier "".
func (files cases) tiers() (open, others []string) {
	for _, all := range files.byFile {
		for _, c := range all {
			if !c.Open {
				others = appendNew(others, c.Tier)
			} else if c.Tier != "" {
				open = appendNew(open, c.Tier)
			}
		}
	}
	if open == nil {
		open = []string{""}
	}
	return slices.Sorted(slices.Values(open)), slices.Sorted(slices.Values(others))
}

// requests is some of a caller's requests.
type requests struct {
	every  bool // as far as the node knows; a middleware may be mounted on only some routes
	cases  []*keyform.Case
	routes []string // of rules in Go
	logins bool     // those whose secret a guard checks
	takes  bool     // a program's own
}

func (r *requests) any() bool {
	return r.every || r.cases != nil || r.routes != nil || r.logins || r.takes
}

func (r *requests) add(more requests) {
	r.every, r.logins, r.takes = r.every || more.every, r.logins || more.logins, r.takes || more.takes
	r.cases, r.routes = append(r.cases, more.cases...), appendNew(r.routes, more.routes...)
}

// counted returns the requests that the limit of n counts. Of a file's cases, those count that have a matching take.
// The callers at one address, or in one organization, can also have the tiers that are not open.
func (files cases) counted(n *naming, match func(keyform.Take) bool) (r requests) {
	if len(n.uses) == 0 {
		takes := files.hasRoutes || isBlocked(n.key().Base) && files.allowsAny
		return requests{every: !takes, takes: takes}
	}
	for _, use := range n.uses {
		all := files.byFile[use.Rules]
		for i, c := range all {
			counts := func(t keyform.Take) bool {
				return t.Base == use.Base && match(t) && (c.Open || use.NotByCaller || t.Key == keyform.SomeAddress && n.isAddress())
			}
			if slices.ContainsFunc(c.Takes, counts) {
				r.cases = append(r.cases, &all[i])
			}
		}
		if !use.Removed && !use.DryRun {
			r.add(requests{every: all == nil && use.Routes == nil && !use.Guard, routes: use.Routes, logins: use.Guard, takes: use.OnlyTakes})
		}
	}
	return r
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
	for _, all := range files.byFile {
		var covered, others []string
		for i, c := range all {
			switch {
			case c.Tier != tier && c.Tier != "":
			case slices.Contains(r.cases, &all[i]):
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
