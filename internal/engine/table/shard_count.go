package table

import (
	"sync/atomic"

	"github.com/stint-go/stint/internal/saturate"
)

// shardCounts buffers the decision counts of the limit that the shard served last. They
// are guarded by the shard lock, so that a take writes to no cache line shared by all
// cores. They are flushed to the limit when they are read or the shard serves another
// limit.
type shardCounts struct {
	last            atomic.Pointer[Limit] // written with the shard locked
	allowed, denied int64
}

// countsFor points the buffer at l and returns it. The shard must be locked.
func (c *shardCounts) countsFor(l *Limit) *shardCounts {
	if c.last.Load() != l {
		c.switchTo(l)
	}
	return c
}

func (c *shardCounts) switchTo(l *Limit) {
	c.flushLocked()
	c.last.Store(l)
}

func (c *shardCounts) addAllowed(n int64) { c.allowed = saturate.Add(c.allowed, n) }
func (c *shardCounts) addDenied(n int64)  { c.denied = saturate.Add(c.denied, saturate.Request(n)) }

func (c *shardCounts) flushLocked() {
	if l := c.last.Load(); l != nil {
		l.allowed.Add(c.allowed)
		l.denied.Add(c.denied)
		c.allowed, c.denied = 0, 0
	}
}

// count records a decision that needed no shard.
func (l *Limit) count(n int64, ok bool) {
	if ok {
		l.allowed.AddRequest(n)
	} else {
		l.denied.AddRequest(n)
	}
}

// CountAllowed counts n events that the caller allowed without the table.
func (l *Limit) CountAllowed(n int64) { l.count(n, true) }

func (l *Limit) totalDenied() int64 {
	return saturate.Add(l.denied.Load(), saturate.Add(l.cachedDenials.Load().load(), l.ReplicaDenials()))
}

// EachLimit calls visit for every limit, with the number of events that this node has
// allowed and denied. Both counts saturate.
func (t *Table) EachLimit(visit func(l *Limit, allowed, denied int64)) {
	for i := range t.shards {
		s := &t.shards[i]
		if s.last.Load() != nil {
			s.mu.Lock()
			s.flushLocked()
			s.mu.Unlock()
		}
	}
	for _, l := range *t.limits.Load() {
		visit(l, l.allowed.Load(), l.totalDenied())
	}
}
