// Package waitq keeps a first-in, first-out queue of waiting callers for each key.
package waitq

import (
	"slices"
	"sync"

	"github.com/stint-go/stint/internal/saturate"
)

// maxWaiters is the capacity of one key's queue.
const maxWaiters = 1000

// A Key identifies a queue by limit ID and key hash.
type Key struct{ Limit, Hash uint64 }

// Queues holds a queue for every key that has waiters. The zero value is ready to use.
// It is safe for concurrent use.
type Queues struct {
	mu    sync.Mutex
	byKey map[Key][]*Waiter
}

// A Waiter is one caller's position in a queue.
type Waiter struct {
	n     int64
	front chan struct{}
}

// Front returns a channel that is closed when w reaches the front of its queue.
func (w *Waiter) Front() <-chan struct{} { return w.front }

// Join appends a waiter for n events to key's queue. It also returns the number of events
// requested by the waiters ahead. ok is false if the queue is full.
func (q *Queues) Join(key Key, n int64) (w *Waiter, ahead int64, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	queue := q.byKey[key]
	if len(queue) >= maxWaiters {
		return nil, 0, false
	}
	for _, other := range queue {
		ahead = saturate.Add(ahead, other.n)
	}
	w = &Waiter{n: n, front: make(chan struct{})}
	if len(queue) == 0 {
		close(w.front)
	}
	if q.byKey == nil {
		q.byKey = make(map[Key][]*Waiter)
	}
	q.byKey[key] = append(queue, w)
	return w, ahead, true
}

// Leave removes w from any position in key's queue. Call it once per successful Join.
func (q *Queues) Leave(key Key, w *Waiter) {
	q.mu.Lock()
	defer q.mu.Unlock()
	queue := q.byKey[key]
	i := slices.Index(queue, w)
	queue = slices.Delete(queue, i, i+1)
	if len(queue) == 0 {
		delete(q.byKey, key)
		return
	}
	q.byKey[key] = queue
	if i == 0 {
		close(queue[0].front)
	}
}
