package cluster

import (
	"cmp"
	"encoding/binary"
	"slices"
	"sync"
)

const (
	maxAncestors = 16
	ancestorSize = 8 + 8
)

// ancestor is a process that is or was a member.
type ancestor struct{ start, incarnation uint64 }

// ancestry holds the oldest members that a node has learned of, oldest first. Nodes exchange it
// when they synchronize, so it identifies a cluster even after every process has been replaced.
type ancestry struct {
	mu     sync.Mutex
	oldest []ancestor
}

func (a *ancestry) add(more ...ancestor) {
	a.mu.Lock()
	defer a.mu.Unlock()
	all := append(a.oldest, more...)
	slices.SortFunc(all, func(x, y ancestor) int {
		return cmp.Or(cmp.Compare(x.start, y.start), cmp.Compare(x.incarnation, y.incarnation))
	})
	all = slices.Compact(all)
	a.oldest = all[:min(len(all), maxAncestors)]
}

func (a *ancestry) overlaps(others []ancestor) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.ContainsFunc(others, func(x ancestor) bool { return slices.Contains(a.oldest, x) })
}

func (a *ancestry) encode() (b []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, x := range a.oldest {
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, x.start), x.incarnation)
	}
	return b
}

func decodeAncestors(b []byte) (all []ancestor) {
	for ; len(b) >= ancestorSize && len(all) < maxAncestors; b = b[ancestorSize:] {
		all = append(all, ancestor{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])})
	}
	return all
}
