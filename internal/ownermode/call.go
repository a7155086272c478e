package ownermode

import (
	"cmp"
	"context"
	"slices"

	"github.com/stint-go/stint/internal/engine"
	"github.com/stint-go/stint/internal/strictmode"
	"github.com/stint-go/stint/internal/table"
)

// A Call is one operation on a key, and its result.
type Call struct {
	Op       Op
	Limit    *Limit // nil at the receiver of a request, as Key is empty
	Key      string
	Hash     uint64 // of Key under the limit
	N        int64
	Duration int64  // nanoseconds; see Op
	Label    string // of a ban
	Index    int    // for the caller of TakeAll, which reorders calls
	Result

	handle  *table.Limit
	limitID uint64
	keyHash uint64 // selects the owner
	text    string // the limit's definition, if the owner has asked for it
	at      int64  // when the call began

	deadline int64 // of the request that starts with this call, in its sender's node time; 0 if none

	override *overrideRecord // for opOverride
}

func (k *Call) prepare(now int64) {
	l := k.Limit
	k.handle, k.limitID, k.keyHash, k.at = l.handle, l.handle.ID(), l.c.hasher.Hash(k.Key), now
}

func (k *Call) consumes() int64 {
	if k.Op == OpPeek || k.Op == OpCharge { // the decision on a charge is a peek
		return 0
	}
	return k.N
}

// Do performs k and sets its result. It returns the context's error, [engine.ErrTooManyHolds],
// or an error if the outcome of a refund is unknown.
func (l *Limit) Do(ctx context.Context, k *Call) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	c := l.c
	k.Limit = l
	k.prepare(c.cfg.Now())
	if l.handle.Def().Slots { // the replica cannot deny: a slot may just have been released
		ctx = context.WithoutCancel(ctx) // an abandoned call would occupy a slot until its TTL
	} else if k.Op == OpPeek || k.Op == OpHold || k.Op == OpReserve && l.handle.DefFor(k.Hash, k.at).Kind != table.Bucket { // TryTake covers OpTake
		if r := c.cfg.Table.Peek(l.handle, k.Hash, k.at, k.N); l.Denies(k.Key, k.Hash, k.at, k.consumes(), r) {
			c.setResult(k, k.at, r)
			return nil
		}
	}
	batch := [1]Call{*k}
	_, err := c.dispatch(ctx, batch[:])
	switch {
	case failed(err):
		return l.fallBack(ctx, k, err)
	case err == nil:
		k.Result = batch[0].Result
		l.record(k)
	}
	return err
}

// record updates the caller's side after k was executed.
func (l *Limit) record(k *Call) {
	c := l.c
	switch k.Op {
	case OpTake, OpReserve, OpWait:
		if k.OK && k.N > 0 {
			l.fallback.NoteTake(k.Key, k.at, k.N)
		}
	case OpHold:
		if k.OK && k.N > 0 && !l.handle.Def().Slots {
			l.fallback.NoteHold(k.HoldID(), k.Key, k.at, k.N, k.at+k.Duration)
		}
	case OpReturn, opUndo:
		l.fallback.NoteRefund(k.Key, k.Refunded, l.handle.MarkFor(k.Hash, k.at-k.Duration))
		c.expectRefund(k.Hash)
	case OpCharge:
		l.fallback.NoteCharge(k.Key, k.at, k.N)
	case OpReset:
		l.fallback.NoteReset(k.Key, k.at)
		c.expectRefund(k.Hash)
	case OpBan:
		if k.Duration == 0 {
			c.expectRefund(k.Hash)
		}
	}
}

// Undo refunds n events of an allowed take or reservation, even if ctx has ended.
func (k *Call) Undo(ctx context.Context, n int64) {
	l, now := k.Limit, k.Limit.c.cfg.Now()
	undo := *k
	undo.Op, undo.N, undo.Duration, undo.at = opUndo, n, now-k.at, now
	if k.Fallback { // the owner may not have received the take yet
		l.refundReplica(&undo)
		return
	}
	_ = l.Do(context.WithoutCancel(ctx), &undo) // on failure the events may stay consumed
}

// TakeAll performs all of the takes or none, with one request to each owner in turn. It reorders
// calls. After a denial it refunds the earlier batches, and returns the one that was denied. The
// only possible error is the context's.
func (c *Coordinator) TakeAll(ctx context.Context, calls []Call) (denied []Call, err error) {
	now := c.cfg.Now()
	for i := range calls {
		calls[i].prepare(now)
	}
	// With a common order, two callers cannot each take what the other needs next.
	slices.SortStableFunc(calls, func(a, b Call) int { return cmp.Compare(a.keyHash, b.keyHash) })
	for done := 0; done < len(calls); {
		n, err := c.dispatch(ctx, calls[done:])
		batch := calls[done : done+n]
		if err != nil {
			err = c.fallBackAll(ctx, batch)
		}
		if err != nil || slices.ContainsFunc(batch, func(k Call) bool { return !k.OK }) {
			UndoAll(ctx, calls[:done])
			return batch, err
		}
		for i := range batch {
			if k := &batch[i]; !k.Fallback {
				k.Limit.record(k)
			}
		}
		done += n
	}
	return nil, nil
}

// UndoAll refunds allowed takes.
func UndoAll(ctx context.Context, calls []Call) {
	for i := range calls {
		calls[i].Undo(ctx, calls[i].N)
	}
}

// Settle settles a hold on the peer that made it, so that the owner's next decision includes the
// cost. If done is false, the caller must settle it through the log; it counts once either way.
func (c *Coordinator) Settle(ctx context.Context, id strictmode.HoldID, actual int64) (done bool, err error) {
	if id.Maker == c.cfg.Self || !slices.Contains(c.gate.View().Owners(), id.Maker) {
		return false, nil
	}
	batch := [1]Call{{Op: opSettle, N: actual, Result: Result{receipt: receipt{node: id.Maker, hold: id.Number}}}}
	switch err := c.send(ctx, id.Maker, batch[:], c.cfg.Now()); err {
	case nil:
		c.expectRefund(batch[0].Hash)
		return true, nil
	case engine.ErrNoHold:
		return true, err
	}
	return false, nil
}

// Settled applies a hold's cost to the FailLocal count that includes it, if any. It can run
// inside WithEngine.
func (c *Coordinator) Settled(id strictmode.HoldID, actual int64) {
	if c.Active() {
		c.fallback.SettledByPeer(id, actual)
	}
}
