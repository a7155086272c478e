package metrics

import (
	"slices"
	"sync"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/keyform"
)

// A placement says where a limit's metrics appear.
type placement int

const (
	unplaced placement = iota // under Other, but without counts, so it can still move
	ownLabel
	combined // under Other for good
	omitted  // removed from a rules file, and replaced; a daemon's /v1/take of it appears nowhere
)

// limitLabels chooses the limits that get their own label. It remembers its choices, because moving a
// counter to or from [Other] would look like a spike.
type limitLabels struct {
	mu     sync.Mutex
	placed map[string]placement // by limit
}

// assign returns the label of each limit, or "" if it is omitted. most bounds the labels of rules files'
// overrides, and separately those of all other limits.
func (ll *limitLabels) assign(all []stint.LimitStats, forms *keyform.Registry, most int) map[string]string {
	var limits, overrides []*stint.LimitStats
	removed := map[string]bool{}
	for i := range all {
		l, uses := &all[i], forms.Uses(all[i].Name)
		removed[l.Name] = len(uses) > 0 && !slices.ContainsFunc(uses, func(u keyform.Use) bool { return !u.Removed })
		if slices.ContainsFunc(uses, func(u keyform.Use) bool { return u.Base != "" && u.Base != l.Name }) {
			overrides = append(overrides, l)
		} else {
			limits = append(limits, l)
		}
	}

	ll.mu.Lock()
	defer ll.mu.Unlock()
	ll.placeLocked(limits, removed, most)
	ll.placeLocked(overrides, removed, most)

	labels := make(map[string]string, len(all))
	for i := range all {
		switch name := all[i].Name; ll.placed[name] {
		case ownLabel:
			labels[name] = name
		case omitted:
			labels[name] = ""
		default:
			labels[name] = Other
		}
	}
	return labels
}

// placeLocked gives the free labels first to the active limits that already have one, then to the other
// active limits, and then to the removed ones. Within each group, the limit that was defined first wins.
func (ll *limitLabels) placeLocked(limits []*stint.LimitStats, removed map[string]bool, free int) {
	slices.SortFunc(limits, func(a, b *stint.LimitStats) int { return a.Number - b.Number })
	var labelled, waiting, unused []*stint.LimitStats
	for _, l := range limits {
		switch was := ll.placed[l.Name]; {
		case was == combined, was == omitted && removed[l.Name]: // it stays so
		case removed[l.Name]:
			unused = append(unused, l)
		case was == ownLabel:
			labelled = append(labelled, l)
		default:
			waiting = append(waiting, l)
		}
	}

	for i, l := range slices.Concat(labelled, waiting, unused) {
		switch {
		case i < free:
			ll.placed[l.Name] = ownLabel
		case removed[l.Name] && ll.placed[l.Name] == ownLabel:
			ll.placed[l.Name] = omitted
		case l.Allowed > 0 || l.Denied > 0 || l.WouldDeny > 0:
			ll.placed[l.Name] = combined
		default:
			ll.placed[l.Name] = unplaced
		}
	}
}
