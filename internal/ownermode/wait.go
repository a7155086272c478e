package ownermode

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/internal/saturate"
	"github.com/stint-go/stint/internal/table"
)

const (
	waitLead  = int64(20 * time.Millisecond)  // how early a bucket lends, so that round trips waste no refill
	waitGrace = int64(100 * time.Millisecond) // how long an overdue node keeps its place
	minPoll   = int64(2 * time.Millisecond)
	maxPoll   = int64(time.Second)
	maxLines  = 100_000 // waiters for further keys are served in no particular order
)

// waitLines orders the nodes that wait for this node's keys. Without it the owner, which needs no
// round trip, would win every event. A handover forgets the order.
type waitLines struct {
	mu      sync.Mutex // acquired inside a pass, before shards
	byKey   map[lineKey]line
	sweptAt int64
}

type lineKey struct{ limit, hash uint64 }

// A line has at most one waiter per node, in order of arrival.
type line []waiter

type waiter struct {
	node   uint64
	n      int64 // events wanted; 0 if it has been served and may ask again
	served int64 // events since the key was last exhausted
	due    int64 // when it was told to ask again
}

func (l line) withoutOverdue(now int64) line {
	return slices.DeleteFunc(l, func(w waiter) bool { return now > w.due+waitGrace })
}

// reserved returns how many events l[i] must leave for nodes that are ahead of it or have had
// less, and when the first of them is due. It is 0 for at least one waiter.
func (l line) reserved(i int) (events, due int64) {
	for j, w := range l {
		owed := l[i].served - w.served
		if owed >= 0 && j < i {
			owed = saturate.Add(owed, w.n)
		}
		if owed > 0 {
			if events == 0 {
				due = w.due
			}
			events = saturate.Add(events, owed)
		}
	}
	return events, due
}

func (w *waitLines) storeLocked(key lineKey, l line, now int64) {
	switch {
	case len(l) == 0:
		delete(w.byKey, key)
	case w.byKey == nil:
		w.byKey = map[lineKey]line{key: l}
	case len(w.byKey) < maxLines || w.byKey[key] != nil:
		w.byKey[key] = l
	}
	if now-w.sweptAt > 10*maxPoll {
		w.sweptAt = now
		maps.DeleteFunc(w.byKey, func(_ lineKey, l line) bool {
			return !slices.ContainsFunc(l, func(w waiter) bool { return now <= w.due+waitGrace })
		})
	}
}

// takeInTurn performs OpWait for the node from.
func (c *Coordinator) takeInTurn(from uint64, k *Call, now int64) {
	c.lines.mu.Lock()
	defer c.lines.mu.Unlock()
	t, def, key := c.cfg.Table, k.handle.DefFor(k.Hash, now), lineKey{k.limitID, k.Hash}
	peek := t.Peek(k.handle, k.Hash, now, k.N)
	if c.setResult(k, now, peek); peek.RetryAfter == bucket.Never || k.Banned {
		return
	}
	l := c.lines.byKey[key].withoutOverdue(now)
	if !peek.OK {
		for i := range l {
			l[i].served = 0
		}
	}
	i := slices.IndexFunc(l, func(w waiter) bool { return w.node == from })
	if i < 0 {
		i, l = len(l), append(l, waiter{node: from})
	}
	reserved, due := l.reserved(i)
	wait, ready := peek.RetryAfter, t.Peek(k.handle, k.Hash, now, saturate.Add(reserved, k.N)).OK
	if def.Kind == table.Bucket {
		wait -= waitLead
		ready = ready || wait <= 0 && reserved <= def.Bucket.Refilled(-wait)
	}
	if ready {
		c.reserve(k, now)
	} else {
		if reserved > 0 {
			wait = max(wait, max(due-now, 0)+minPoll)
		}
		k.OK, k.RetryAfter = false, wait
	}
	if w := l[i]; !k.OK {
		k.RetryAfter = min(k.RetryAfter, maxPoll)
		l[i].n, l[i].due = k.N, now+k.RetryAfter
	} else if l = slices.Delete(l, i, i+1); def.Kind != table.Bucket && len(l) > 0 {
		// A window frees many events at once, so the node keeps its share while it comes back.
		w.n, w.served = 0, saturate.Add(w.served, k.N)
		if w.due == 0 {
			w.due = now
		}
		l = append(l, w)
	}
	c.lines.storeLocked(key, l, now)
}
