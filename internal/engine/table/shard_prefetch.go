package table

import (
	"sync/atomic"
	"unsafe"
)

// minPrefetchGroups is the shard size from which prefetching pays. Smaller tables fit in the CPU
// cache.
const minPrefetchGroups = 8

// cellsHint tells Prefetch where a shard's cells are, without the shard's lock. A reader may see
// stale or mismatched fields. That is harmless, because the addresses are never dereferenced and
// a prefetch of any address cannot fault.
type cellsHint struct {
	size            atomic.Int64 // in groups
	groups, entries atomic.Uintptr
}

// resizeLocked resizes a shard's cells and publishes their new location.
func (t *Table) resizeLocked(s *shard, groups int) {
	s.resize(groups)
	h := &t.hints[s.index]
	h.size.Store(int64(groups))
	h.groups.Store(uintptr(unsafe.Pointer(&s.groups[0])))
	h.entries.Store(uintptr(unsafe.Pointer(&s.entries[0])))
	if groups >= minPrefetchGroups && !t.large.Load() {
		t.large.Store(true)
	}
}

// Prefetch starts loading a key's likely cells into the CPU cache, and has no other effect. Called
// before reading the clock for [Table.Take], it overlaps the two slowest steps of a take.
//
// In a large table, a take mostly waits for memory. Prefetching needs a few lines of assembly, which exist only for
// amd64, and which the build tag purego leaves out.
func (t *Table) Prefetch(hash uint64) {
	if canPrefetch && t.large.Load() { // inlined, so that a small table costs no call
		t.prefetchCells(hash)
	}
}

func (t *Table) prefetchCells(hash uint64) {
	if h := &t.hints[t.shardIndex(hash)]; h.size.Load() >= minPrefetchGroups {
		prefetch(h.addresses(hash))
	}
}

// addresses returns the addresses of a hash's home group and of the pair of cells that it prefers.
func (h *cellsHint) addresses(hash uint64) (home, pair uintptr) {
	at := homeGroup(hash, int(h.size.Load()))
	cell := at*groupCells + homeCell(hash)&^1 // the even cell of the pair
	return h.groups.Load() + uintptr(at)*unsafe.Sizeof(group{}),
		h.entries.Load() + uintptr(cell)*unsafe.Sizeof(entry{})
}
