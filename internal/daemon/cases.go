package daemon

import (
	"maps"
	"slices"
	"strings"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/keyform"
)

// This file finds out which of a caller's requests a limit counts. The rules say that, and usage never does: a
// rules file lists the cases that a request can be, and the limits of each. See [keyform.Rules].

// cases has the cases of one request under each rules file of the node.
type cases struct {
	keyform.Request
	byFile map[keyform.Rules]keyform.Cases // only the files that have any
	open   []string                        // the tiers that the caller can have; without tiers, ""
	every  []string                        // all tiers

	names, allows, blocks bool // in any file; see [keyform.Cases]
}

func (d *Daemon) casesOf(r keyform.Request) cases {
	files := cases{Request: r, byFile: map[keyform.Rules]keyform.Cases{}}
	for _, file := range d.forms.Files() {
		of := file.Cases(r)
		files.names, files.allows, files.blocks = files.names || of.Names, files.allows || of.Allows, files.blocks || of.Blocks
		if of.All != nil {
			files.byFile[file], files.open, files.every = of, appendNew(files.open, of.Open...), appendNew(files.every, of.Tiers...)
		}
	}
	if files.open = slices.DeleteFunc(files.open, func(tier string) bool { return tier == "" }); len(files.open) == 0 {
		files.open = []string{""}
	}
	files.every = appendNew(files.every, files.open...)
	slices.Sort(files.open)
	slices.Sort(files.every)
	return files
}

// withAnyCaller returns the cases of all named callers at the address of an anonymous request.
func (files cases) withAnyCaller() cases {
	files.Caller = keyform.SomeCaller
	if files.names {
		files.open = files.every
	}
	return files
}

// tiersOf returns the tiers of the requests that have the key of n. The callers at one address, or in one
// organization, can have any.
func (files cases) tiersOf(n *naming) []string {
	if files.Caller == "" && slices.ContainsFunc(n.uses, func(use keyform.Use) bool { return use.Form.Is(keyform.Address) }) ||
		slices.ContainsFunc(n.uses, func(use keyform.Use) bool { return use.NotByCaller }) {
		return files.every
	}
	return files.open
}

// shapesOf returns the shapes of the keys that a named caller has under use.
func (files cases) shapesOf(use keyform.Use) [][]keyform.Kind {
	shapes := slices.Clone(use.Form.Shapes())
	file, hasCases := files.byFile[use.Rules]
	for i, shape := range shapes {
		if hasCases && !file.Names && !use.NotByCaller && !use.OnlyTakes && slices.Equal(shape, []keyform.Kind{keyform.Other}) {
			shapes[i] = []keyform.Kind{keyform.Address}
		}
	}
	return shapes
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
		// A limit by caller counts an address only for anonymous requests.
		file, inGo := files.byFile[use.Rules], use.Rules == nil
		isAddressOfNamed := files.Caller != "" && fallbackValue(n.name) == files.Address
		fallsBackInGo := inGo && n.isAddress() && !use.Form.Is(keyform.Address)
		if isAddressOfNamed && fallsBackInGo {
			continue
		}
		notAsCaller := isAddressOfNamed && file.Names // otherwise every caller is its address
		counts := func(t keyform.Take) bool {
			if notAsCaller && t.Key != keyform.SomeAddress && t.Key != "" {
				return false
			}
			return t.Base == use.Base && match(t)
		}
		for _, c := range file.ByBase[use.Base] {
			if (c.Tier == "" || slices.Contains(tiers, c.Tier)) && slices.ContainsFunc(c.Takes, counts) {
				cases[c] = true
			}
		}
		if !use.Removed && !use.DryRun {
			r = union(r, requests{every: file.All == nil && use.Routes == nil && !use.Guard, routes: use.Routes, logins: use.Guard, takes: use.OnlyTakes})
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
	words  string // such as " on /search and POST /export"; empty for every route
	except string // the routes that it lacks, if words names those
	size   int    // 0 for no request; only for comparison
}

// The sizes of scopes. Each stands for more requests than any number of the ones before it.
const (
	sizeOfFew     = 1
	sizeOfPath    = 2
	sizeOfPrefix  = 1 << 10
	sizeOfDefault = 1 << 20
	sizeOfAll     = 1 << 30
)

// covers reports whether parts together have all of a tier's requests.
func (files cases) covers(tier string, parts ...requests) bool {
	if slices.ContainsFunc(parts, func(r requests) bool { return r.every }) {
		return true
	}
	for _, file := range files.byFile {
		inTier := file.In(tier)
		for i := range inTier {
			if !slices.ContainsFunc(parts, func(r requests) bool { return r.cases[&inTier[i]] }) {
				return false
			}
		}
		if len(inTier) == 0 {
			return false
		}
	}
	return len(files.byFile) > 0
}

// scopeIn returns what r covers of a tier's requests.
func (files cases) scopeIn(tier string, r requests) scope {
	if files.covers(tier, r) {
		return scope{size: sizeOfAll}
	}
	routes, wholeFiles := slices.Clone(r.routes), 0
	for _, file := range files.byFile {
		var covered, others []string
		inTier := file.In(tier)
		for i, c := range inTier {
			if r.cases[&inTier[i]] {
				covered = append(covered, c.Route)
			} else {
				others = append(others, c.Route)
			}
		}
		switch {
		case covered != nil && others == nil:
			wholeFiles++
		case slices.Contains(covered, ""):
			return scope{words: " on every route except " + enumerate(others, "and"), except: enumerate(others, "and"), size: sizeOfDefault + sizeOf(covered)}
		default:
			routes = appendNew(routes, covered...)
		}
	}
	switch {
	case wholeFiles > 0:
		return scope{words: " on the routes of its rules file", size: sizeOfDefault}
	case len(routes) > 0:
		return scope{words: " on " + enumerate(routes, "and"), size: sizeOf(routes)}
	case r.logins:
		return scope{words: " wherever its password or key is checked", size: sizeOfPrefix}
	case r.takes:
		return scope{words: " in a program's own takes", size: sizeOfFew}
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

// distinct removes the repetitions from items, which may be thousands.
func distinct(items []string) []string {
	seen := make(map[string]bool, len(items))
	return slices.DeleteFunc(items, func(item string) (repeated bool) {
		repeated, seen[item] = seen[item], true
		return repeated
	})
}

// enumerate writes items as in "a, b and c".
func enumerate(items []string, conjunction string) string {
	if last := len(items) - 1; last > 0 {
		return strings.Join(items[:last], ", ") + " " + conjunction + " " + items[last]
	}
	return strings.Join(items, "")
}
