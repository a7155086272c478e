package saturate

import "sync/atomic"

// Counter is an atomic counter that saturates instead of wrapping. The zero value is
// ready to use. A Counter must not be copied after first use.
type Counter struct{ n atomic.Int64 }

// Add adds n to the counter.
func (c *Counter) Add(n int64) {
	for n != 0 { // adding 0 must not write to a cache line that other cores read
		old := c.n.Load()
		if c.n.CompareAndSwap(old, Add(old, n)) {
			return
		}
	}
}

// Load returns the current value.
func (c *Counter) Load() int64 { return c.n.Load() }

// Swap sets the counter to n and returns the previous value.
func (c *Counter) Swap(n int64) int64 { return c.n.Swap(n) }

// Request caps the size of one request for use in statistics. Where no limit bounds that size,
// as in a denial, a single request could otherwise saturate a counter and hide all later ones.
func Request(n int64) int64 { return min(n, 1<<32) }

// AddRequest adds [Request](n) to the counter.
func (c *Counter) AddRequest(n int64) { c.Add(Request(n)) }
