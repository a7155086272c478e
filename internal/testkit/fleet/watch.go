//go:build unix

package fleet

import (
	"sync"
	"time"
)

const (
	watchEvery = 200 * time.Millisecond
	// maxFlushDelay is how long a take may wait to be flushed to the replication log on an overloaded
	// machine. It is at most 100 ms if the node gets CPU time.
	maxFlushDelay = time.Second
)

// A Watch polls the nodes of a Fleet until Stop is called.
type Watch struct {
	fleet *Fleet
	stop  chan struct{}
	done  chan struct{}

	mu   sync.Mutex
	seen map[int32]*Seen
}

// Seen is what a Watch saw of a node.
type Seen struct {
	Safe      time.Time          // all peers have acknowledged the takes allowed before this time
	MaxMemory int64              // bytes
	MaxBound  map[string]float64 // of Stats.Limits
	MaxLag    time.Duration      // of any peer
	MaxGap    time.Duration
	MinNodes  int
	Last      Stats
	resumed   time.Time // when it last was known to be paused
}

// Watch starts one.
func (f *Fleet) Watch() *Watch {
	w := &Watch{fleet: f, stop: make(chan struct{}), done: make(chan struct{}), seen: make(map[int32]*Seen)}
	go w.run()
	return w
}

// Stop ends it.
func (w *Watch) Stop() {
	close(w.stop)
	<-w.done
}

func (w *Watch) run() {
	defer close(w.done)
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	var asking sync.WaitGroup
	busy := make(chan *Node, 1<<10) // nodes that have responded
	out := make(map[*Node]bool)     // that have not yet
	for {
		select {
		case n := <-busy:
			delete(out, n)
			continue
		case <-tick.C:
		case <-w.stop:
			asking.Wait()
			return
		}
		nodes := w.fleet.Nodes()
		for _, n := range nodes {
			if !out[n] {
				out[n] = true
				asking.Go(func() { w.poll(n, len(nodes)-1); busy <- n })
			}
		}
	}
}

// poll polls a node. It may block for as long as the node is paused.
func (w *Watch) poll(n *Node, others int) {
	asked := time.Now()
	ready := n.Ready() // before that it knows little of the others
	s, err := n.Stats()
	memory, _ := n.Memory()
	w.mu.Lock()
	defer w.mu.Unlock()
	seen := w.of(n)
	if late := time.Since(asked); late > maxFlushDelay/2 || err != nil {
		seen.resumed = time.Now()
	}
	seen.MaxMemory = max(seen.MaxMemory, memory)
	if err != nil || !ready {
		return
	}
	seen.enter(&s)
	// Takes just before a pause are flushed only after it.
	if safe := asked.Add(-maxFlushDelay); s.Settled(others) && safe.After(seen.resumed) {
		seen.Safe = safe
	}
}

func (s *Seen) enter(now *Stats) {
	s.Last = *now
	if s.MinNodes == 0 || now.Nodes < s.MinNodes {
		s.MinNodes = now.Nodes
	}
	s.MaxGap = max(s.MaxGap, millis(now.Gap))
	for _, l := range now.Limits {
		s.MaxBound[l.Name] = max(s.MaxBound[l.Name], l.Bound)
	}
	for _, p := range now.Peers {
		if p.State == "alive" {
			s.MaxLag = max(s.MaxLag, millis(p.LagMax))
		}
	}
}

func millis(f float64) time.Duration { return time.Duration(f * float64(time.Millisecond)) }

func (w *Watch) of(n *Node) *Seen {
	seen := w.seen[n.ID]
	if seen == nil {
		seen = &Seen{MaxBound: make(map[string]float64)}
		w.seen[n.ID] = seen
	}
	return seen
}

// Seen returns what was seen of a node.
func (w *Watch) Seen(n *Node) Seen {
	w.mu.Lock()
	defer w.mu.Unlock()
	return *w.of(n)
}

// Worst returns the worst lag, bounds and memory of all nodes. Its Safe field is meaningless.
func (w *Watch) Worst() Seen {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := Seen{MaxBound: make(map[string]float64)}
	for _, s := range w.seen {
		all.MaxMemory, all.MaxLag, all.MaxGap = max(all.MaxMemory, s.MaxMemory), max(all.MaxLag, s.MaxLag), max(all.MaxGap, s.MaxGap)
		for name, b := range s.MaxBound {
			all.MaxBound[name] = max(all.MaxBound[name], b)
		}
		if all.MinNodes == 0 || s.MinNodes > 0 && s.MinNodes < all.MinNodes {
			all.MinNodes = s.MinNodes
		}
	}
	return all
}
