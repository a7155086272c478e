package store

import (
	"fmt"
	"testing"

	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/replica"
)

func TestRouteSettlement(t *testing.T) {
	for facts, want := range map[settleFacts]settleRoute{
		{unconfirmed: true}: toPendingWrite,
		{unconfirmed: true, engineKnows: true, engineSettled: true, strict: true}: toPendingWrite,
		{}: toBackendOnce,
		{engineKnows: true, engineSettled: true, strict: true}: toBackendRetry,
		{engineKnows: true, strict: true}:                      engineOnly,
		{engineKnows: true, engineSettled: true}:               engineOnly,
	} {
		expect(t, fmt.Sprintf("routeSettlement(%+v)", facts), routeSettlement(facts), want)
	}
}

func TestSettle(t *testing.T) {
	for _, tc := range []struct {
		name                         string
		holdErr, flushErr, settleErr error
		flush, unknown               bool
		actual                       int64
		want                         string // error, settled, refunds, retries, pending events, canceled events
	}{
		{name: "confirmed", actual: 4, want: "<nil> [4] [] 0 0 0"},
		{name: "backend down", settleErr: errDown, actual: 4, want: "<nil> [4] [] 1 0 0"},
		{name: "lost", settleErr: replica.ErrNoHold, actual: 4, want: "<nil> [4] [] 0 0 6"},
		{name: "unknown to the engine", unknown: true, settleErr: errDown, actual: 4, want: "down [4] [] 0 0 0"},
		{name: "unsent", holdErr: errDown, actual: 4, want: "<nil> [] [] 0 4 6"},
		{name: "excess", holdErr: errDown, actual: 13, want: "<nil> [] [] 0 13 0"},
		{name: "written", holdErr: errDown, flush: true, actual: 4, want: "<nil> [] [6] 0 0 0"},
		{name: "write in doubt", holdErr: errDown, flush: true, flushErr: errLost, actual: 4, want: "<nil> [] [] 1 10 0"},
	} {
		f := newFixture(t, fixedDef, Config{DetectsLoss: true})
		req := f.request(op.Hold, 10)
		f.err = tc.holdErr
		f.do(t, req)
		if tc.flush {
			f.err = tc.flushErr
			f.l.flushKey(t.Context(), f.hash)
		}
		key := f.c.x.Engine.HeldKey(1, req.HoldNumber)
		if tc.unknown {
			key = replica.HeldKey{}
		}
		f.err = tc.settleErr
		err := f.c.Settle(t.Context(), f.l.holdID(req), tc.actual, key, nil)
		pending, _ := f.c.pendingTotal()
		canceled := f.l.beginWrite(f.hash, f.now, 1000).canceled
		expect(t, tc.name, []any{err, f.settled, f.refunds, f.c.retries.len(), pending, canceled}, "["+tc.want+"]")
		expect(t, tc.name+": tracked holds", len(f.c.holds.byID), 0)
	}
}
