package replay

import (
	"container/heap"
	"slices"
)

type pendingEntry struct {
	at    int64 // a copy, which spares most comparisons a cache miss
	size  int
	entry *entry
}

func (e *pendingEntry) before(other *pendingEntry) bool {
	return e.at < other.at || e.at == other.at && e.entry.line < other.entry.line
}

// An entryQueue orders entries by time and then by line. Most arrive nearly in order and skip the heap.
type entryQueue struct {
	ordered []pendingEntry
	others  entryHeap
}

// maxShift is the most ordered entries that push moves to insert one.
const maxShift = 64

func (q *entryQueue) push(e pendingEntry) {
	i := len(q.ordered)
	if i > maxShift && q.ordered[i-maxShift-1].at > e.at {
		heap.Push(&q.others, e)
		return
	}
	for i > 0 && q.ordered[i-1].at > e.at {
		i--
	}
	q.ordered = slices.Insert(q.ordered, i, e)
}

// first returns the earliest entry, or nil. The heap is empty if ordered is, because each of its
// entries precedes the last ordered one.
func (q *entryQueue) first() *pendingEntry {
	switch {
	case len(q.ordered) == 0:
		return nil
	case len(q.others) > 0 && q.others[0].before(&q.ordered[0]):
		return &q.others[0]
	}
	return &q.ordered[0]
}

func (q *entryQueue) pop() pendingEntry {
	if q.first() != &q.ordered[0] {
		return heap.Pop(&q.others).(pendingEntry)
	}
	e := q.ordered[0]
	q.ordered[0], q.ordered = pendingEntry{}, q.ordered[1:]
	if len(q.ordered) == 0 {
		*q = entryQueue{} // or each finished log would keep its arrays
	}
	return e
}

type entryHeap []pendingEntry

func (h entryHeap) Len() int      { return len(h) }
func (h entryHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *entryHeap) Push(x any)   { *h = append(*h, x.(pendingEntry)) }

func (h entryHeap) Less(i, j int) bool { return h[i].before(&h[j]) }

func (h *entryHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
