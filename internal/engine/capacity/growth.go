package capacity

import "runtime/metrics"

// A Heap is the state of the whole process's heap, which includes the service's own data.
type Heap struct {
	Memory
	Live   int64  // the bytes that the last collection kept
	Cycles uint64 // the number of collections so far
}

// spareKeys returns how many more keys fit. It leaves an eighth of GOMEMLIMIT for garbage, without
// which the collector never stops.
func (h Heap) spareKeys() int64 {
	most := min(h.heap(), (h.GoLimit-runtimeBytes)/8*7)
	return max(most-h.Live, 0) / keyBytes
}

// A Gauge reads the process's [Heap]. It is not safe for concurrent use.
type Gauge struct {
	memory  Memory
	samples []metrics.Sample
}

// NewGauge returns a gauge that takes the operating system's limits from m.
func NewGauge(m Memory) Gauge {
	return Gauge{m, []metrics.Sample{
		{Name: goLimitMetric}, {Name: gcPercentMetric}, {Name: "/gc/heap/live:bytes"}, {Name: "/gc/cycles/total:gc-cycles"},
	}}
}

// Read returns the heap with the collector's current settings, which a program can change at any time.
func (g *Gauge) Read() Heap {
	metrics.Read(g.samples)
	g.memory.GoLimit = int64(g.samples[0].Value.Uint64())
	g.memory.GCPercent = int64(g.samples[1].Value.Uint64())
	return Heap{Memory: g.memory, Live: int64(g.samples[2].Value.Uint64()), Cycles: g.samples[3].Value.Uint64()}
}

// Growth decides how far a table with the default capacity may grow into the memory that is left.
//
// It never takes keys away. If the service's heap grows after the table has filled, memory stays short
// until their usage expires. Several nodes in one process each count on the same spare memory, until the next
// collection shows what the others have taken.
type Growth struct {
	MaxKeys int64 // the capacity while memory is plentiful

	// The arguments and the result of the last call to Capacity.
	heap           Heap
	keys, capacity int64
}

// Reset makes the next call to [Growth.Capacity] act as the first.
func (g *Growth) Reset() { g.heap, g.capacity = Heap{}, 0 }

// Capacity returns the number of keys at which the table is full, given how many it has now.
// Call it often, starting when the table has loaded its state file and a peer's copy.
func (g *Growth) Capacity(h Heap, keys int64) int64 {
	if g.capacity == 0 {
		// With the whole reserve, every restart during a flood would add that much to a full table.
		g.keys, g.capacity = keys, keys+minItems
	}
	measuredKeys := min(g.keys, keys) // h.Live may lack those added since the last call
	g.keys = keys
	if h == g.heap {
		return g.capacity
	}
	g.heap = h

	// Keeping some of the earlier capacity in reserve lets new callers in during a brief spike in the heap.
	withReserve := min(g.capacity, keys+max(g.MaxKeys/16, minItems))
	// A smaller table would lose counts to save too little memory to help the service.
	least := max(h.heap()/16/keyBytes, g.MaxKeys/8)
	g.capacity = min(max(measuredKeys+h.spareKeys(), withReserve, least), g.MaxKeys)
	return g.capacity
}
