package keyform

import (
	"strings"
	"sync/atomic"

	"github.com/stint-go/stint/internal/text/redact"
)

// This file records what only requests show about rules in Go, whose keys and costs are the program's own functions.
// A node knows only what its own requests have shown.

// A Relation says whether two limits count a request under the same name.
type Relation uint32

// The relations of two limits.
const (
	Unrelated Relation = iota // no middleware compares their keys
	Unseen                    // no request has had both keys yet
	Same                      // so far
	Different                 // as an account's ID and an API key's ID are
)

// A Pair holds the [Relation] of two limits. It is safe for concurrent use.
type Pair struct{ relation atomic.Uint32 }

// Observe records the keys of one request. It allocates nothing, and writes only when the relation changes.
func (p *Pair) Observe(a, b string) {
	switch known := Relation(p.relation.Load()); {
	case known == Different:
	case a != b && !strings.EqualFold(plainValue(a), plainValue(b)):
		p.relation.Store(uint32(Different))
	case known == Unseen:
		p.relation.CompareAndSwap(uint32(Unseen), uint32(Same))
	}
}

// plainValue returns key without the prefixes of Or, and without the spaces that Folded ignores.
func plainValue(key string) string {
	for found := true; found; {
		key, found = redact.CutAlternative(key)
	}
	return strings.TrimSpace(key)
}

func pairOf(a, b string) [2]string { return [2]string{min(a, b), max(a, b)} }

// Pair returns the record of two limits, for a middleware that has a rule for each.
func (r *Registry) Pair(a, b string) *Pair {
	fresh := new(Pair)
	fresh.relation.Store(uint32(Unseen))
	p, _ := r.pairs.LoadOrStore(pairOf(a, b), fresh)
	return p.(*Pair)
}

// Relation returns what requests have shown about two limits.
func (r *Registry) Relation(a, b string) Relation {
	if p, found := r.pairs.Load(pairOf(a, b)); found {
		return Relation(p.(*Pair).relation.Load())
	}
	return Unrelated
}

// Differing returns, for each limit, those that have counted one of its requests under another name.
func (r *Registry) Differing() map[string][]string {
	differing := map[string][]string{}
	for names, p := range r.pairs.Range {
		if a, b := names.([2]string)[0], names.([2]string)[1]; Relation(p.(*Pair).relation.Load()) == Different {
			differing[a], differing[b] = append(differing[a], b), append(differing[b], a)
		}
	}
	return differing
}

// Costly returns the flag that a limit's rules set once a request has cost more than one event.
func (r *Registry) Costly(limit string) *atomic.Bool {
	flag, _ := r.costly.LoadOrStore(limit, new(atomic.Bool))
	return flag.(*atomic.Bool)
}
