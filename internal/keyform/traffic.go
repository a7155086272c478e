package keyform

import (
	"strings"
	"sync/atomic"

	"github.com/stint-go/stint/internal/text/redact"
)

// This file records what only requests show about rules in Go, whose keys and costs are the program's own functions.
// A node knows only what its own requests have shown.

// A Pair records whether two limits have counted a request under different names, such as an account's ID and an API
// key's ID. It is safe for concurrent use.
type Pair struct{ differ atomic.Bool }

// Observe records the keys of one request. It allocates nothing, and writes only for the first keys that differ.
func (p *Pair) Observe(a, b string) {
	if a == b || p.differ.Load() {
		return
	}
	if !strings.EqualFold(plainValue(a), plainValue(b)) {
		p.differ.Store(true)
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
	p, _ := r.pairs.LoadOrStore(pairOf(a, b), new(Pair))
	return p.(*Pair)
}

// Differing returns, for each limit, those that have counted one of its requests under another name.
func (r *Registry) Differing() map[string][]string {
	differing := map[string][]string{}
	for names, p := range r.pairs.Range {
		if a, b := names.([2]string)[0], names.([2]string)[1]; p.(*Pair).differ.Load() {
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
