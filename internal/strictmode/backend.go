package strictmode

import (
	"context"
	"errors"
	"time"
)

// A Backend is the shared store. It has the contract of stint.Store, over this package's
// types. Errors other than engine.ErrNoHold should be of type *Error.
type Backend interface {
	// Decide must not retain its slices, even after a failure.
	Decide(ctx context.Context, requests []BackendRequest, into []Response) error
	Return(ctx context.Context, spec any, key string, n, mark int64) (refunded int64, err error)
	// Settle receives the hash of the hold's key, or 0 if it is unknown.
	Settle(ctx context.Context, id HoldID, hash uint64, actual int64) error
	Ping(ctx context.Context) error
	Ban(ctx context.Context, spec any, key string, d time.Duration) error
}

// An Op is the operation that a request asks for.
type Op uint8

// The values equal those of stint.StoreVerb.
const (
	OpTake Op = iota
	OpPeek
	OpReserve
	OpHold
)

// A HoldID identifies a hold by its creator's incarnation and a number.
type HoldID struct{ Maker, Number uint64 }

// A Request asks for N events of one key.
type Request struct {
	Key  string
	Hash uint64 // of Key under the limit
	N    int64
	Op   Op
	Hold HoldID        // OpHold only
	TTL  time.Duration // OpHold only
}

// consumes returns the number of events that r consumes if it is allowed.
func (r *Request) consumes() int64 {
	if r.Op == OpPeek {
		return 0
	}
	return r.N
}

// A BackendRequest is a Request together with the key's oldest pending write. See
// stint.StoreAsk.
type BackendRequest struct {
	Request
	Spec       any // Policy.Spec
	Pending    int64
	PendingAge time.Duration
	Sequence   uint64 // of the pending write; 0 if there is none
	Seen       int64
	Charge     bool // the pending write includes a charge

	limit *Limit
}

// A Response is the backend's decision on one request.
type Response struct {
	OK         bool
	Remaining  int64
	RetryAfter time.Duration
	ResetAfter time.Duration
	Delay      time.Duration
	Mark       int64 // identifies the consumed events for Backend.Return
	Banned     bool
}

// A Cause classifies a backend failure. The values are those of stint.Cause.
type Cause uint8

const (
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

// ErrCircuitOpen is returned in place of calling the backend while the breaker is open.
var ErrCircuitOpen error = &Error{Err: errors.New("circuit breaker open")}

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
