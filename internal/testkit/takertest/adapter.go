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

// OfNode adapts a node to [Taker].
func OfNode(n *stint.Node) Taker { return node{n} }

type node struct{ *stint.Node }

// Peek calls PeekN and never returns an error.
func (n node) Peek(_ context.Context, key string, l stint.Limit, events int64) (stint.Decision, error) {
	return n.PeekN(key, l, events), nil
}

// Reserve returns the reservation's decision and cancel function.
func (n node) Reserve(ctx context.Context, key string, l stint.Limit, events int64) (stint.Decision, func(), error) {
	r, err := n.Node.Reserve(ctx, key, l, events)
	if err != nil {
		return stint.Decision{}, nil, err
	}
	return r.Decision, r.Cancel, nil
}

// Hold returns the hold's decision and ID.
func (n node) Hold(ctx context.Context, key string, l stint.Limit, events int64, ttl time.Duration) (stint.Decision, stint.HoldID, error) {
	h, err := n.Node.Hold(ctx, key, l, events, ttl)
	if err != nil {
		return stint.Decision{}, stint.HoldID{}, err
	}
	return h.Decision, h.ID(), nil
}

// OfStore adapts a store to [Taker]. Use it with Rig.Bare set.
func OfStore(s stint.Store) Taker { return store{s} }

type store struct{ stint.Store }

// decideOne sends one request and returns its decision and refund mark.
func (s store) decideOne(ctx context.Context, a stint.StoreAsk) (stint.Decision, int64, error) {
	var into [1]stint.StoreAnswer
	err := s.Decide(ctx, []stint.StoreAsk{a}, into[:])
	return decision(a.Limit, &into[0]), into[0].Mark, err
}

func decision(l stint.Limit, a *stint.StoreAnswer) stint.Decision {
	return stint.Decision{
		OK: a.OK, Banned: a.Banned, Limit: l.Name, Remaining: a.Remaining, RetryAfter: a.RetryAfter, ResetAfter: a.ResetAfter, Delay: a.Delay,
		Source: stint.SourceStrict,
	}
}

// Take sends one take request.
func (s store) Take(ctx context.Context, key string, l stint.Limit, n int64) (stint.Decision, error) {
	d, _, err := s.decideOne(ctx, stint.StoreAsk{Limit: l, Key: key, N: n})
	return d, err
}

// TakeAll sends all takes in one batch.
func (s store) TakeAll(ctx context.Context, takes []stint.Take, into []stint.Decision) (bool, error) {
	requests, responses := make([]stint.StoreAsk, len(takes)), make([]stint.StoreAnswer, len(takes))
	for i, t := range takes {
		requests[i] = stint.StoreAsk{Limit: t.Limit, Key: t.Key, N: t.N}
		if t.N == 0 {
			requests[i].N = 1
		}
	}
	err := s.Decide(ctx, requests, responses)
	ok := err == nil
	for i := range responses {
		into[i] = decision(takes[i].Limit, &responses[i])
		ok = ok && into[i].OK
	}
	return ok, err
}

// Peek sends one peek request.
func (s store) Peek(ctx context.Context, key string, l stint.Limit, n int64) (stint.Decision, error) {
	d, _, err := s.decideOne(ctx, stint.StoreAsk{Limit: l, Key: key, N: n, Verb: stint.StorePeek})
	return d, err
}

// Reserve sends one reserve request. Its cancel function refunds at most once.
func (s store) Reserve(ctx context.Context, key string, l stint.Limit, n int64) (stint.Decision, func(), error) {
	d, mark, err := s.decideOne(ctx, stint.StoreAsk{Limit: l, Key: key, N: n, Verb: stint.StoreReserve})
	done := !d.OK
	return d, func() {
		if !done {
			_, _ = s.Store.Return(ctx, l, key, n, mark)
		}
		done = true
	}, err
}

// Hold sends one hold request with a random ID.
func (s store) Hold(ctx context.Context, key string, l stint.Limit, n int64, ttl time.Duration) (stint.Decision, stint.HoldID, error) {
	var b [16]byte
	binary.BigEndian.PutUint64(b[:8], rand.Uint64()|1)
	binary.BigEndian.PutUint64(b[8:], rand.Uint64()|1)
	id, err := stint.ParseHoldID(hex.EncodeToString(b[:]))
	if err != nil {
		return stint.Decision{}, id, err
	}
	d, _, err := s.decideOne(ctx, stint.StoreAsk{Limit: l, Key: key, N: n, Verb: stint.StoreHold, Hold: id, TTL: ttl})
	if !d.OK || n == 0 {
		id = stint.HoldID{}
	}
	return d, id, err
}

// Return refunds up to n events, whenever they were consumed.
func (s store) Return(ctx context.Context, key string, l stint.Limit, n int64) (int64, error) {
	return s.Store.Return(ctx, l, key, n, 0)
}

// Reset refunds all usage.
func (s store) Reset(ctx context.Context, key string, l stint.Limit) (int64, error) {
	return s.Store.Return(ctx, l, key, math.MaxInt64, 0)
}

// Ban bans key for d.
func (s store) Ban(ctx context.Context, key string, l stint.Limit, d time.Duration) error {
	return s.Store.Ban(ctx, l, key, d)
}

// Unban lifts a ban by setting its duration to zero.
func (s store) Unban(ctx context.Context, key string, l stint.Limit) error {
	return s.Store.Ban(ctx, l, key, 0)
}

// SetLimit does nothing, because every store request carries its limit.
func (s store) SetLimit(stint.Limit) error { return nil }
