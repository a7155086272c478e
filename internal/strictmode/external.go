package strictmode

import "github.com/stint-go/stint/internal/table"

// A Coordinator without a Backend only applies failure policies. Its user reports what was
// decided elsewhere through the methods below, which maintain the FailLocal count.

// NoteTake records an allowed take.
func (l *Limit) NoteTake(key string, now, n int64) { l.consumeLocal(key, now, n) }

// NoteRefund records a refund of events that were taken at mark.
func (l *Limit) NoteRefund(key string, n int64, mark table.Row) { l.refundLocal(key, n, mark) }

// NoteReset records a reset.
func (l *Limit) NoteReset(key string, now int64) {
	if local := l.local.Load(); local != nil {
		l.c.cfg.Table.Reset(local, local.Hash(key), now)
	}
}

// NoteHold records an allowed hold. [Coordinator.SettledByPeer] ends it.
func (l *Limit) NoteHold(id HoldID, key string, now, n, until int64) {
	if l.local.Load() != nil && !l.exempt(key, now) {
		hash := l.handle.Hash(key)
		l.consumeLocal(key, now, n)
		l.c.track(id, trackedHold{limit: l, key: key, hash: hash, at: now, resets: l.handle.Resets(), n: n, local: n, until: until, mark: l.handle.MarkFor(hash, now)})
	}
}
