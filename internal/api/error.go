package api

import (
	"errors"

	"github.com/stint-go/stint"
)

// An Error is the body of an error response, or the result of a failed take in a batch.
type Error struct {
	Message string `json:"error"`
	Status  int    `json:"status,omitempty"` // HTTP status; the daemon sends it only in a batch
	Code    string `json:"code,omitempty"`   // set for errors that the status does not identify
}

// sentinels maps each value of [Error.Code] to its error.
var sentinels = map[string]error{
	"hold_required":      stint.ErrHoldRequired,
	"invalid_override":   stint.ErrInvalidOverride,
	"not_renewable":      stint.ErrNotRenewable,
	"too_many_overrides": stint.ErrTooManyOverrides,
	"too_many_holds":     stint.ErrTooManyHolds,
}

// NewError converts err to its JSON form.
func NewError(err error, status int) *Error {
	e := &Error{Message: err.Error(), Status: status}
	for code, sentinel := range sentinels {
		if errors.Is(err, sentinel) {
			e.Code = code
		}
	}
	return e
}

// Error returns e.Message.
func (e *Error) Error() string { return e.Message }

// Sentinel returns the error of package stint that e.Code stands for, or nil.
func (e *Error) Sentinel() error { return sentinels[e.Code] }

func (e *Error) complete() bool { return e != nil && e.Message != "" }
