//go:build unix

package fleet

import (
	"fmt"
	"sync"
	"time"
)

// Key is a key under a limit.
type Key struct{ Limit, Key string }

// String is limit/key.
func (k Key) String() string { return k.Limit + "/" + k.Key }

// An Outcome is what a client knows of a take.
type Outcome uint8

const (
	Unsent   Outcome = iota // no node got it
	Unknown                 // a node may have applied it, but no response arrived
	Refused                 // denied
	Admitted                // allowed, or refunded
)

// A Spend is a client's take of N events, or a refund if N is negative. Times are local Unix
// nanoseconds.
type Spend struct {
	Node     int32 // Node.ID
	Key      int32 // index in History.Keys
	N        int64
	Outcome  Outcome
	From, To int64 // bounds on the decision time: the node's stamps, or else request and response
	Asked    int64
	Answered int64
	Fault    error // why it is Unknown or Unsent
}

// A History records the responses that clients received. It is safe for concurrent use.
type History struct {
	Keys []Key

	mu      sync.Mutex
	spends  []Spend
	crashed map[int32]int64 // by Node.ID: the time up to which all its usage was certainly replicated
}

// NewHistory returns an empty history for the keys.
func NewHistory(keys ...Key) *History { return &History{Keys: keys, crashed: make(map[int32]int64)} }

// Enter records a take.
func (h *History) Enter(s Spend) {
	h.mu.Lock()
	h.spends = append(h.spends, s)
	h.mu.Unlock()
}

// Crashed records that a node stopped without completing a graceful leave. Takes that it allowed
// after the safe time may have reached any number of its peers.
func (h *History) Crashed(n *Node, safe time.Time) {
	h.mu.Lock()
	h.crashed[n.ID] = safe.UnixNano()
	h.mu.Unlock()
}

// Spends returns all takes so far, in order of response.
func (h *History) Spends() []Spend {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.spends[:len(h.spends):len(h.spends)]
}

// A Want is what a key's count must be: Least ≤ count ≤ Most, and the same at every node.
type Want struct {
	Told        int64 // events allowed, minus those refunded
	Least, Most int64
	Unknown     int64 // events of requests without a response, in either direction
	Crashed     int64 // the part of Told that crashed nodes may not have replicated, in either direction
}

// Exact reports whether only one count is correct.
func (w Want) Exact() bool { return w.Unknown == 0 && w.Crashed == 0 }

// Check compares a key's counts, one per node, with w and reports any mismatch.
func (w Want) Check(counts []int64) error {
	for _, n := range counts {
		if n < w.Least || n > w.Most {
			return fmt.Errorf("counts %d, want %d to %d of %d told (%d unknown, %d crashed)", counts, w.Least, w.Most, w.Told, w.Unknown, w.Crashed)
		}
		if n != counts[0] {
			return fmt.Errorf("counts %d differ, of %d told (%d unknown)", counts, w.Told, w.Unknown)
		}
	}
	return nil
}

// enter adds a take to the expected count.
func (w *Want) enter(s *Spend, crashed bool) {
	switch s.Outcome {
	case Unknown: // it may or may not have been applied
		w.Unknown += max(s.N, -s.N)
		w.Least, w.Most = w.Least+min(s.N, 0), w.Most+max(s.N, 0)
	case Admitted:
		w.Told, w.Least, w.Most = w.Told+s.N, w.Least+s.N, w.Most+s.N
		if crashed { // it may have been lost
			w.Crashed += max(s.N, -s.N)
			w.Least, w.Most = w.Least-max(s.N, 0), w.Most-min(s.N, 0)
		}
	}
}

// Want returns the expected counts, by index in Keys.
func (h *History) Want() []Want {
	spends := h.Spends()
	h.mu.Lock()
	defer h.mu.Unlock()
	want := make([]Want, len(h.Keys))
	for i := range spends {
		s := &spends[i]
		safe, crashed := h.crashed[s.Node]
		want[s.Key].enter(s, crashed && s.Answered > safe)
	}
	return want
}

// Fault returns the error of the first take without a response, or nil.
func (h *History) Fault() error {
	for _, s := range h.Spends() {
		if s.Fault != nil {
			return fmt.Errorf("node %d, %v: %w", s.Node, h.Keys[s.Key], s.Fault)
		}
	}
	return nil
}

// Totals are takes by outcome.
func (h *History) Totals() (by [Admitted + 1]int) {
	for _, s := range h.Spends() {
		by[s.Outcome]++
	}
	return by
}
