package takertest

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"math"
	"math/rand/v2"
	"time"

	"github.com/stint-go/stint"
)

// OfNode makes a Taker of a node.
func OfNode(n *stint.Node) Taker { return node{n} }

type node struct{ *stint.Node }

// Peek is PeekN, which has no errors.
func (n node) Peek(_ context.Context, key string, l stint.Limit, events int64) (stint.Decision, error) {
	return n.PeekN(key, l, events), nil
}

// Reserve takes the reservation apart.
func (n node) Reserve(ctx context.Context, key string, l stint.Limit, events int64) (stint.Decision, func(), error) {
	r, err := n.Node.Reserve(ctx, key, l, events)
	if err != nil {
		return stint.Decision{}, nil, err
	}
	return r.Decision, r.Cancel, nil
}

// Hold takes the hold apart.
func (n node) Hold(ctx context.Context, key string, l stint.Limit, events int64, ttl time.Duration) (stint.Decision, stint.HoldID, error) {
	h, err := n.Node.Hold(ctx, key, l, events, ttl)
	if err != nil {
		return stint.Decision{}, stint.HoldID{}, err
	}
	return h.Decision, h.ID(), nil
}

// OfStore makes a Taker of a store alone, for a Rig that is Bare.
func OfStore(s stint.Store) Taker { return store{s} }

type store struct{ stint.Store }

// ask puts one question.
func (s store) ask(ctx context.Context, a stint.StoreAsk) (stint.Decision, int64, error) {
	var into [1]stint.StoreAnswer
	err := s.Decide(ctx, []stint.StoreAsk{a}, into[:])
	return decision(a.Limit, &into[0]), into[0].Mark, err
}

func decision(l stint.Limit, a *stint.StoreAnswer) stint.Decision {
	return stint.Decision{
		OK: a.OK, Limit: l.Name, Remaining: a.Remaining, RetryAfter: a.RetryAfter, ResetAfter: a.ResetAfter, Delay: a.Delay,
		Source: stint.SourceStrict,
	}
}

// Take is one ask.
func (s store) Take(ctx context.Context, key string, l stint.Limit, n int64) (stint.Decision, error) {
	d, _, err := s.ask(ctx, stint.StoreAsk{Limit: l, Key: key, N: n})
	return d, err
}

// TakeAll is some asks.
func (s store) TakeAll(ctx context.Context, takes []stint.Take, into []stint.Decision) (bool, error) {
	asks, answers := make([]stint.StoreAsk, len(takes)), make([]stint.StoreAnswer, len(takes))
	for i, t := range takes {
		asks[i] = stint.StoreAsk{Limit: t.Limit, Key: t.Key, N: t.N}
		if t.N == 0 {
			asks[i].N = 1
		}
	}
	err := s.Decide(ctx, asks, answers)
	ok := err == nil
	for i := range answers {
		into[i] = decision(takes[i].Limit, &answers[i])
		ok = ok && into[i].OK
	}
	return ok, err
}

// Peek is one ask.
func (s store) Peek(ctx context.Context, key string, l stint.Limit, n int64) (stint.Decision, error) {
	d, _, err := s.ask(ctx, stint.StoreAsk{Limit: l, Key: key, N: n, Verb: stint.StorePeek})
	return d, err
}

// Reserve is one ask, and at most one return.
func (s store) Reserve(ctx context.Context, key string, l stint.Limit, n int64) (stint.Decision, func(), error) {
	d, mark, err := s.ask(ctx, stint.StoreAsk{Limit: l, Key: key, N: n, Verb: stint.StoreReserve})
	done := !d.OK
	return d, func() {
		if !done {
			_, _ = s.Store.Return(ctx, l, key, n, mark)
		}
		done = true
	}, err
}

// Hold is one ask, under a name drawn by chance.
func (s store) Hold(ctx context.Context, key string, l stint.Limit, n int64, ttl time.Duration) (stint.Decision, stint.HoldID, error) {
	var b [16]byte
	binary.BigEndian.PutUint64(b[:8], rand.Uint64()|1)
	binary.BigEndian.PutUint64(b[8:], rand.Uint64()|1)
	id, err := stint.ParseHoldID(hex.EncodeToString(b[:]))
	if err != nil {
		return stint.Decision{}, id, err
	}
	d, _, err := s.ask(ctx, stint.StoreAsk{Limit: l, Key: key, N: n, Verb: stint.StoreHold, Hold: id, TTL: ttl})
	if !d.OK || n == 0 {
		id = stint.HoldID{}
	}
	return d, id, err
}

// Return gives back whatever was taken.
func (s store) Return(ctx context.Context, key string, l stint.Limit, n int64) (int64, error) {
	return s.Store.Return(ctx, l, key, n, 0)
}

// Reset gives back everything.
func (s store) Reset(ctx context.Context, key string, l stint.Limit) (int64, error) {
	return s.Store.Return(ctx, l, key, math.MaxInt64, 0)
}

// Ban has another order.
func (s store) Ban(ctx context.Context, key string, l stint.Limit, d time.Duration) error {
	return s.Store.Ban(ctx, l, key, d)
}

// Unban is a ban for no time.
func (s store) Unban(ctx context.Context, key string, l stint.Limit) error {
	return s.Store.Ban(ctx, l, key, 0)
}

// SetLimit does nothing: a store goes by the limit that it is asked about.
func (s store) SetLimit(stint.Limit) error { return nil }
