package store

import (
	"fmt"
	"testing"

	"github.com/stint-go/stint/internal/engine/storeapi"
)

func (f *fixture) queue(n int64, unanswered unansweredTake) {
	f.l.queueWrite("ann", f.hash, f.now, n, 0, neverUrgent, unanswered)
}

// This is the example at attachment.
func TestAttachment(t *testing.T) {
	f := newFixture(t, fixedDef, Config{DetectsLoss: true})
	f.queue(10, unansweredTake{lostCall, 3})
	f.l.cancelPending(f.hash, 2)
	f.now += 60 * second
	late := storeapi.NewLateCall(errDown, nil)
	f.queue(5, unansweredTake{late, 1})
	begin := func() attachment { return f.l.beginWrite(f.hash, f.now, 1000) }
	expect(t, "first", begin(), attachment{sequence: 1, n: 8, age: 60 * second, unsure: 3, canceled: 2, since: t0, remaining: 5, awaited: 1})
	expect(t, "more", f.l.ackWrite(f.hash, 1), true)
	expect(t, "urgent keys", len(f.l.pending.due(false)), 1)
	expect(t, "during the late call", begin(), attachment{remaining: 5})
	late.Finish(true)
	expect(t, "second", begin(), attachment{sequence: 2, n: 5, since: f.now})
	expect(t, "more after a repeated ack", f.l.ackWrite(f.hash, 1), true)
	expect(t, "more", f.l.ackWrite(f.hash, 2), false)
	expect(t, "bytes", f.c.writes.bytes.Load(), 0)
}

func TestWriteChangesOnlyWhileUnsent(t *testing.T) {
	for _, tc := range []struct {
		failures []bool // maybeApplied, of two calls
		canceled int64
	}{{nil, 0}, {[]bool{false}, 0}, {[]bool{false, false}, 1}, {[]bool{true, false}, 0}, {[]bool{false, true}, 0}} {
		f := newFixture(t, fixedDef, Config{})
		f.queue(4, unansweredTake{})
		for range 2 {
			expect(t, "sequence", f.l.beginWrite(f.hash, f.now, 1000).sequence, 1)
		}
		for _, maybeApplied := range tc.failures {
			f.l.failWrite(f.hash, 1, maybeApplied)
		}
		expect(t, fmt.Sprint("canceled after ", tc.failures), f.l.cancelPending(f.hash, 1), tc.canceled)
		f.queue(4, unansweredTake{})
		expect(t, "merged", len(f.l.pending.keys[f.hash].writes) == 1, tc.canceled == 1)
	}
}

func TestCancelPendingNewestFirst(t *testing.T) {
	for restores, want := range map[bool]string{false: "[3]", true: "[3 0 0]"} {
		f := newFixture(t, fixedDef, Config{DetectsLoss: restores})
		for _, n := range []int64{4, 3, 2} {
			f.now += 60 * second
			f.queue(n, unansweredTake{})
		}
		expect(t, "canceled", f.l.cancelPending(f.hash, 6), 6)
		var left []int64
		for _, w := range f.l.pending.keys[f.hash].writes {
			left = append(left, w.n)
		}
		expect(t, "writes", left, want)
	}
}

func TestPendingWritesAreBounded(t *testing.T) {
	f := newFixture(t, fixedDef, Config{})
	f.c.cfg.PendingBytes = pendingKeyBytes + int64(len("ann"))
	f.queue(4, unansweredTake{})
	f.l.queueWrite("bob", f.hash+1, f.now, 7, 0, neverUrgent, unansweredTake{})
	expect(t, "dropped", f.c.Stats().Dropped, 7)
	f.now += 180 * second
	expect(t, "expired", f.l.beginWrite(f.hash, f.now, 1000), attachment{})
	expect(t, "bytes", f.c.writes.bytes.Load(), 0)
}
