package daemon

import "slices"

// One name can stand for several callers: an API key and an ID, or account 20 and API key 20. This file gives each
// its own verdict, so that none is blamed for another's usage.

// A namesake is one of those callers.
type namesake struct {
	label string
	rows  []*lookupRow
}

func (n namesake) inUse() bool { return slices.ContainsFunc(n.rows, (*lookupRow).hasState) }

func (f findings) verdict() (v verdict) {
	own := where(f.rows, func(r *lookupRow) bool { return !r.Common && !r.ofAddress })
	callers, idle := secretAndID(own), []*lookupRow(nil)
	if callers == nil {
		callers, idle = f.byRule(where(own, (*lookupRow).applies))
	}
	if len(callers) > 1 && f.listed == "" {
		v = f.verdictOfEach(callers, where(f.rows, func(r *lookupRow) bool { return r.Common || r.ofAddress }))
	} else {
		v = f.verdictOfOne()
	}

	// A rules file says which of its limits count callers. Rules in Go do not, so the name can mean the idle one.
	isOwnCause := v.selected != nil && !v.selected.ofAddress
	if isOwnCause && idle != nil && len(f.files.byFile) == 0 {
		v.add("Under %s, this name would be another caller, which has no usage.", theLimits(idle...))
	}
	if doubt := f.doubt(); doubt != "" { // it refers to the headline
		v.Details = slices.Insert(v.Details, 0, doubt)
	}
	return v
}

// verdictOfEach returns a verdict that selects no row. shared has the rows that apply to all of callers.
func (f findings) verdictOfEach(callers []namesake, shared []*lookupRow) (v verdict) {
	v.Headline, v.Tone = "This name is two callers, and each is allowed", "good"
	for _, c := range callers {
		f.rows = slices.Concat(c.rows, shared)
		one := f.verdictOfOne()
		if v.add("%s: %s.", c.label, one.Headline); one.Tone != "good" {
			v.Headline, v.Tone = "This name is two callers, so see below what each gets", "warn"
		}
	}
	return v
}

// secretAndID returns both callers if a limit has rows for the name as a secret and as an ID.
func secretAndID(rows []*lookupRow) []namesake {
	secrets, ids := where(rows, func(r *lookupRow) bool { return r.Secret }), where(rows, func(r *lookupRow) bool { return !r.Secret })
	hasID := func(digest *lookupRow) bool {
		return slices.ContainsFunc(ids, func(id *lookupRow) bool { return id.Limit == digest.Limit })
	}
	if !slices.ContainsFunc(secrets, hasID) {
		return nil
	}
	return []namesake{{"As an API key", secrets}, {"As an ID", ids}}
}

// byRule separates the rows of limits that give one request different keys. It returns the callers that have state,
// and the rows of the others.
func (f findings) byRule(rows []*lookupRow) (callers []namesake, idle []*lookupRow) {
	var all []namesake
	var limits []map[string]bool // of each of all; a node can have thousands
	for _, r := range rows {
		i := 0
		for ; i < len(all); i++ {
			differs := slices.ContainsFunc(f.differing[r.Limit], func(other string) bool { return limits[i][other] })
			if !differs && all[i].rows[0].countsBy == r.countsBy {
				break
			}
		}
		if i == len(all) {
			all, limits = append(all, namesake{}), append(limits, map[string]bool{})
		}
		all[i].rows, limits[i][r.Limit] = append(all[i].rows, r), true
	}
	for _, c := range all {
		if c.inUse() {
			callers = append(callers, namesake{"Under " + theLimits(c.rows...), c.rows})
		} else {
			idle = append(idle, c.rows...)
		}
	}
	return callers, idle
}
