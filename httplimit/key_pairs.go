package httplimit

import (
	"slices"

	"github.com/stint-go/stint/internal/inside"
	"github.com/stint-go/stint/internal/keyform"
)

// This file tells the node whether two rules count a request under different names. Account 20 and API key 20 are then
// two callers, and a lookup of 20 must not blame one for the other's usage.

// A keyPair is a rule's record of how its keys compare with those of an earlier rule.
type keyPair struct {
	earlier *keyCheck // identifies that rule
	*keyform.Pair
}

// isName reports whether k is one plain value, such as an ID. A lookup tells the others apart by their form: addresses,
// secrets, joined keys, and the keys that all callers share.
func (k Key) isName() bool {
	form := k.formOf()
	isDigest := func(r keyform.Reading) bool { return r.Secret }
	return form.Is(keyform.Other) && !k.shared && !k.credential && !slices.ContainsFunc(form.Read("name"), isDigest)
}

// pairsOf returns the pairs of r with the rules that are already bound.
func (m *limiter) pairsOf(r *rule) (pairs []keyPair) {
	for _, earlier := range m.rules {
		if r.Key.isName() && earlier.Key.isName() && earlier.check.limit != r.check.limit {
			pairs = append(pairs, keyPair{earlier.check, inside.Of(m.taker).KeyForms.Pair(earlier.check.limit, r.check.limit)})
		}
	}
	return pairs
}

// compareKeys records how a rule's key compares with those that the request already has. A missing key shows nothing,
// and neither does the fallback of an Or.
func (a *Admission) compareKeys(rule *rule, key string) {
	for _, pair := range rule.pairs {
		for i := range a.verdict.Rulings {
			if r := &a.verdict.Rulings[i]; r.rule.check == pair.earlier && !r.incomplete {
				pair.Observe(r.Key, key)
			}
		}
	}
}
