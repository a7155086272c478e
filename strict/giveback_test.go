package strict

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// faulty is a client that cannot reach some keys.
type faulty struct {
	Client
	lost string
}

func (f *faulty) EvalSha(ctx context.Context, sha string, keys, args []string) (string, error) {
	if f.lost != "" && strings.Contains(keys[0], f.lost) {
		return "", io.ErrUnexpectedEOF
	}
	return f.Client.EvalSha(ctx, sha, keys, args)
}

// TestGiveBack: when a later key fails, earlier keys are refunded exactly, even after the
// caller's deadline.
func TestGiveBack(t *testing.T) {
	r := redistest.Start(t)
	s, _ := underClock(t, r, nil)
	client := &faulty{Client: s.client, lost: "{bob}"}
	s.client = client
	for i, a := range algorithms {
		l := stint.PerHour(10).WithAlgorithm(a)
		take(t, s, "ann", l, 2)
		hold := stint.StoreAsk{Limit: l.WithName("held"), Key: "ann", N: 3, Verb: stint.StoreHold, Hold: holdID(t, string(rune('0'+i))), TTL: time.Minute}
		asks := []stint.StoreAsk{{Limit: l, Key: "ann", N: 3}, hold, {Limit: l, Key: "bob", N: 1}}
		err := s.Decide(ctx, asks, make([]stint.StoreAnswer, 3))
		var e *stint.StoreError
		if !errors.As(err, &e) || e.Cause != stint.CauseRefused || !e.Unknown {
			t.Errorf("%v: got %v", a, err)
		}
		remaining(t, s, l, "ann", 8)
		remaining(t, s, hold.Limit, "ann", 10)
		if err := s.Settle(ctx, hold.Hold, 1); !errors.Is(err, stint.ErrNoHold) {
			t.Errorf("%v: got %v of a hold that was given back", a, err)
		}
		remaining(t, s, hold.Limit, "ann", 10)
		r.Do("FLUSHALL")
		underClock(t, r, nil)
	}
	noneWithoutTTL(t, r)
}

// TestHoldWithoutAPointer: a hold is undone if its index entry cannot be written.
func TestHoldWithoutAPointer(t *testing.T) {
	r := redistest.Start(t)
	s, _ := underClock(t, r, nil)
	s.client = &faulty{Client: s.client, lost: ":hold:"}
	l := stint.PerHour(10)
	hold := stint.StoreAsk{Limit: l, Key: "ann", N: 3, Verb: stint.StoreHold, Hold: holdID(t, "1"), TTL: time.Minute}
	if err := s.Decide(ctx, []stint.StoreAsk{hold}, make([]stint.StoreAnswer, 1)); err == nil {
		t.Error("no error")
	}
	remaining(t, s, l, "ann", 10)
}

// TestClosed: calls after Close fail at once, and Close may come twice.
func TestClosed(t *testing.T) {
	r := redistest.Start(t)
	s := open(t, r, nil)
	take(t, s, "ann", stint.PerHour(10), 1)
	s.Close()
	s.Close()
	var e *stint.StoreError
	if _, err := s.Take(ctx, "ann", stint.PerHour(10), 1); !errors.As(err, &e) || e.Unknown || !errors.Is(err, errClosed) {
		t.Errorf("got %v", err)
	}
	if err := s.Ping(ctx); !errors.As(err, &e) {
		t.Errorf("got %v", err)
	}
}
