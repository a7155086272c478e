package store

import (
	"context"
	"errors"
	"time"

	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/storeapi"
)

// A Backend is the shared store. It has the contract of stint.Store, over this package's
// types. Errors other than replica.ErrNoHold should be of type *Error.
type Backend interface {
	// Decide sets the decision and Receipt.StoreMark of each result. It must not retain its slices,
	// even after a failure.
	Decide(ctx context.Context, requests []BackendRequest, into []op.Result) error
	Return(ctx context.Context, spec any, key string, n, mark int64, about storeapi.Refund) (refunded int64, err error)
	// Settle receives the hash of the hold's key, or 0 if it is unknown, and the time since the engine settled it.
	Settle(ctx context.Context, id op.HoldID, hash uint64, actual int64, age time.Duration) error
	Ping(ctx context.Context) error
	// Probe is a cheaper Ping that checks only for a response. It requires Config.Probes.
	Probe(ctx context.Context) error
	// Refresh replaces connections that were dropped while the process was frozen.
	Refresh(ctx context.Context)
	// DataLosses returns how often the backend was found to have lost data.
	DataLosses(ctx context.Context) (int64, error)
	// Ban leaves an existing ban alone if automatic is set.
	Ban(ctx context.Context, spec any, key string, d time.Duration, automatic bool) error
	// PlaceHold returns the number to use for a new hold of key. It changes only random bits.
	PlaceHold(key string, number uint64) uint64
}

// A BackendRequest is a take, peek, reservation or hold, together with the key's oldest pending write. See
// stint.StoreAsk.
type BackendRequest struct {
	op.Request
	Spec       any   // Policy.Spec
	Pending    int64 // events of the pending write
	PendingAge time.Duration
	Sequence   uint64 // of the pending write; 0 if there is none
	Seen       int64  // the usage to start from if the backend has no record; see restore.go
	Charge     bool   // the pending write includes a charge
	Ordered    bool   // in a TakeAll, this key should decide before the others; see [op.StoreKeepsOrder]

	countedAt int64        // when Seen was counted
	recount   func() int64 // returns Seen after an idle period, whose end may reveal a loss

	limit     *Limit
	total     int64 // in a TakeAll, the events of the key up to and including this request
	cached    cachedCall
	knowledge storeapi.Knowledge
}

// A Cause classifies a backend failure. The values are those of stint.Cause.
type Cause uint8

const (
	causeForbidden Cause = 8
	causeScript    Cause = 9
	// CauseKey is a failure that affects only one key. It does not open the breaker.
	CauseKey Cause = 10
	// NumCauses is the number of causes.
	NumCauses = int(CauseKey) + 1
)

// An Error is a failure of the backend, as opposed to the caller's context ending.
type Error struct {
	Cause   Cause
	Unknown bool  // the backend may have applied the operation
	Partial bool  // the rest of the backend works; does not open the breaker
	Detail  error // for the log
	Err     error // for the application
}

// Error returns the message of e.Err.
func (e *Error) Error() string { return e.Err.Error() }

// Unwrap returns e.Err.
func (e *Error) Unwrap() error { return e.Err }

// ErrCircuitOpen is returned in place of calling the backend while the breaker is open, or while the backend is too
// slow for the caller.
var ErrCircuitOpen error = &Error{Err: errors.New("circuit breaker open")}

// errNoTime is returned in place of calling the backend after the cutoff of callopt.WithFallback.
var errNoTime error = &Error{Err: context.DeadlineExceeded}

// asFailure returns err as a backend failure, or nil if it is not one.
func asFailure(err error) *Error {
	failure, _ := errors.AsType[*Error](err)
	return failure
}

// outcomeUnknown reports whether the backend failed but may have applied the operation.
func outcomeUnknown(err error) bool {
	failure := asFailure(err)
	return failure != nil && failure.Unknown
}

// partial reports whether only part of the backend failed.
func partial(err error) bool {
	failure := asFailure(err)
	return failure != nil && failure.Partial
}

// keyUnusable reports whether the backend has unrelated data in place of the key.
func keyUnusable(err error) bool {
	failure := asFailure(err)
	return failure != nil && failure.Cause == CauseKey
}
