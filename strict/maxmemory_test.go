package strict

import (
	"errors"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// Redis checks maxmemory only at a script's first write, and not for every command.
func TestNoWritePastMaxmemory(t *testing.T) {
	r := redistest.Start(t)
	s, _ := underClock(t, r, nil)
	l := stint.PerDay(10)
	decide(t, s, stint.StoreAsk{Limit: l, Key: "ann", N: 1, Verb: stint.StoreHold, Hold: holdID(t, "1"), TTL: time.Hour})
	p, _ := s.plan(l)
	r.Ask("PERSIST", s.key(p, "ann"))
	keys := r.Do("DBSIZE")
	r.Ask("CONFIG", "SET", "maxmemory", "1")
	send := func(asks ...stint.StoreAsk) error { return s.Decide(ctx, asks, make([]stint.StoreAnswer, len(asks))) }
	errs := map[string]error{
		"ban of slots":  s.Ban(ctx, stint.Limit{Algorithm: stint.Concurrency, Events: 1}, "di", time.Hour),
		"pending write": send(stint.StoreAsk{Limit: l, Key: "bob", Verb: stint.StorePeek, Owed: 1, Sequence: 1}),
		"hold":          send(stint.StoreAsk{Limit: l, Key: "cy", N: 1, Verb: stint.StoreHold, Hold: holdID(t, "2"), TTL: time.Hour}),
		"restored TTL":  send(stint.StoreAsk{Limit: l, Key: "ann"}, stint.StoreAsk{Limit: l.WithName("other"), Key: "ann", N: 1}),
		"settle":        s.Settle(ctx, holdID(t, "1"), 5),
	}
	for _, a := range algorithms {
		errs["ban of "+a.String()] = s.Ban(ctx, l.WithAlgorithm(a), "di", time.Hour)
	}
	for name, err := range errs {
		if e, ok := errors.AsType[*stint.StoreError](err); !ok || e.Cause != stint.CauseMemory {
			t.Errorf("%s: got %v, want an out-of-memory error", name, err)
		}
	}
	if got := r.Do("DBSIZE"); got != keys {
		t.Errorf("Redis went from %s to %s keys", keys, got)
	}
}
