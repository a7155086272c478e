package rules

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// tierWord stands, in the limits of a route, for those of the caller's tier.
const tierWord = "tier"

// refs reads a list of limits, each a name or a text. A text without a name is called
// like its owner, and after the first with its place in the list.
func (p *parser) refs(n node, field, owner string, ofRoute bool) (refs []int) {
	nodes := p.items(n, field, "a list of limits, or [] for none")
	if len(nodes) > maxItems {
		p.fault(n, field, "%d limits: use at most %d", len(nodes), maxItems)
		return nil
	}
	refs = make([]int, 0, len(nodes))
	for i, item := range nodes {
		at, name := field, owner
		if n.Kind == sequence {
			at = index(field, i)
		}
		if i > 0 { // so that one more beside the first does not rename it
			name = fmt.Sprintf("%s.%d", owner, i+1)
		}
		ref, ok := p.ref(item, at, name, ofRoute)
		switch {
		case !ok:
		case slices.Contains(refs, ref):
			p.fault(item, at, "limit is listed twice: remove one, and set the route's cost to consume more per request")
		default:
			refs = append(refs, ref)
		}
	}
	return refs
}

// ofTier is the place in the limits of a route that stands for the caller's tier.
const ofTier = -1

func (p *parser) ref(n node, field, name string, ofRoute bool) (int, bool) {
	text, ok := p.word(n, field, "the name of a limit, or a rate such as 100/min")
	if !ok {
		return 0, false
	}
	if i, known := p.names[text]; known && text != tierWord { // a tier may be called so, and its limits
		return i, true
	}
	switch {
	case p.broken[text]: // as was said where it stands
	case text == tierWord && !ofRoute:
		p.fault(n, field, "a tier cannot contain tier: list its limits")
	case text == tierWord && len(p.set.tiers) == 0:
		p.fault(n, field, "no tiers are defined: add tiers or remove %s", tierWord)
	case text == tierWord:
		return ofTier, true
	case isRate(text):
		return p.add(n, field, name, false)
	default:
		p.fault(n, field, "unknown limit %s: %s", quote(text), p.meant(text, ofRoute))
	}
	return 0, false
}

// meant says which limit an unknown one should be. That takes a look at all of them, and of many
// faults only the first are read.
func (p *parser) meant(text string, ofRoute bool) string {
	if len(p.faults) >= maxFaults {
		return "define it under limits"
	}
	words := sorted(append(keysOf(p.names), keysOf(p.broken)...))
	if ofRoute && len(p.set.tiers) > 0 {
		words = append(words, tierWord)
	}
	return oneOf(text, words)
}

// isRate reports whether a text is meant to be a limit's and not its name: no name has a
// space or reads like a rate.
func isRate(text string) bool {
	first, _, several := strings.Cut(text, " ")
	number, _, slash := strings.Cut(first, "/")
	return several || first == "unlimited" || first == "blocked" ||
		slash && strings.ContainsFunc(number, unicode.IsDigit) && !strings.ContainsFunc(number, unicode.IsLetter)
}
