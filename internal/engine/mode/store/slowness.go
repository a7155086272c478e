package store

import (
	"sync"
	"sync/atomic"
	"time"
)

// A backend that stays slow delays every request and fails none, so only the log can show it. A slow reply starts a sample,
// which ends when it has both sampleTime and sampleReplies. The backend becomes slow if most of a sample's replies were,
// and recovers if under a tenth were. The gap keeps a backend that is near the threshold from filling the log.

const (
	slowReply     = 50 * time.Millisecond
	sampleTime    = 10 * time.Second
	sampleReplies = 10
)

// A slownessWatch notices when the backend becomes slow, and when it recovers.
type slownessWatch struct {
	sampling atomic.Bool // false spares quick replies the lock

	mu          sync.Mutex // a leaf lock that guards what follows
	slow        bool
	startedAt   int64
	replies     int
	slowReplies int
}

// observe counts a reply. It reports whether the backend is slow, if that has changed.
func (w *slownessWatch) observe(now int64, took time.Duration) (slow, changed bool) {
	if took < slowReply && !w.sampling.Load() {
		return false, false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.replies == 0 {
		w.startedAt = now
		w.sampling.Store(true)
	}
	w.replies++
	if took >= slowReply {
		w.slowReplies++
	}
	if w.replies < sampleReplies || time.Duration(now-w.startedAt) < sampleTime {
		return false, false
	}

	slow = 2*w.slowReplies > w.replies || w.slow && 10*w.slowReplies >= w.replies
	changed = slow != w.slow
	w.slow, w.replies, w.slowReplies = slow, 0, 0
	w.sampling.Store(slow)
	return slow, changed
}

// logSlowness counts a reply, and logs if the backend has become slow or has recovered.
func (c *Coordinator) logSlowness(now int64, took time.Duration) {
	switch slow, changed := c.slowness.observe(now, took); {
	case changed && slow:
		c.cfg.Logger.Warn("strict store is slow and delays requests: check its load, the network and this process's CPU", "most_replies_over", slowReply)
	case changed:
		c.cfg.Logger.Info("strict store is no longer slow")
	}
}
