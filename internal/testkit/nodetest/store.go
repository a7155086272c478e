package nodetest

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/stint-go/stint"
)

// A Store is a strict store that fails on request. Its zero value allows every take and counts
// nothing. It has only the methods of [stint.Store].
type Store struct {
	Next stint.Store // serves the calls that do not fail, if set

	// Intercept, if set, runs instead of each call. It calls next to let the call proceed.
	Intercept func(c Call, next func() error) error

	failure atomic.Pointer[error]
}

// A Call describes one call of a [Store].
type Call struct {
	Context context.Context
	Method  string           // such as "Decide"
	Asks    []stint.StoreAsk // of Decide
}

// FailingStore returns a store whose calls all return err.
func FailingStore(err error) *Store {
	s := new(Store)
	s.Fail(err)
	return s
}

// Fail makes all further calls return err, or proceed again if err is nil.
func (s *Store) Fail(err error) { s.failure.Store(&err) }

func (s *Store) do(c Call, forward func() error) error {
	if err := s.failure.Load(); err != nil && *err != nil {
		return *err
	}
	if s.Next == nil {
		forward = c.Context.Err
	}
	if s.Intercept != nil {
		return s.Intercept(c, forward)
	}
	return forward()
}

// Decide implements [stint.Store].
func (s *Store) Decide(ctx context.Context, asks []stint.StoreAsk, into []stint.StoreAnswer) error {
	err := s.do(Call{ctx, "Decide", asks}, func() error { return s.Next.Decide(ctx, asks, into) })
	if err == nil && s.Next == nil {
		for i, ask := range asks {
			into[i] = stint.StoreAnswer{OK: true, Remaining: max(ask.Limit.Events-ask.N, 0)}
		}
	}
	return err
}

// Return implements [stint.Store].
func (s *Store) Return(ctx context.Context, l stint.Limit, key string, n, mark int64) (refunded int64, err error) {
	err = s.do(Call{ctx, "Return", nil}, func() (err error) {
		refunded, err = s.Next.Return(ctx, l, key, n, mark)
		return err
	})
	return refunded, err
}

// Settle implements [stint.Store].
func (s *Store) Settle(ctx context.Context, id stint.HoldID, actual int64) error {
	return s.do(Call{ctx, "Settle", nil}, func() error { return s.Next.Settle(ctx, id, actual) })
}

// Ping implements [stint.Store].
func (s *Store) Ping(ctx context.Context) error {
	return s.do(Call{ctx, "Ping", nil}, func() error { return s.Next.Ping(ctx) })
}

// Ban implements [stint.Store].
func (s *Store) Ban(ctx context.Context, l stint.Limit, key string, d time.Duration) error {
	return s.do(Call{ctx, "Ban", nil}, func() error { return s.Next.Ban(ctx, l, key, d) })
}
