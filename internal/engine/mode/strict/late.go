package strict

import "errors"

// A LateCall is the error of a backend call that continues after its caller has given up. The backend
// refunds what it counts for the call, unless its response is lost.
type LateCall struct {
	err    error
	done   chan struct{}
	undone bool // valid once done is closed
}

// NewLateCall returns a LateCall that wraps err. The backend must call Finish.
func NewLateCall(err error) *LateCall { return &LateCall{err: err, done: make(chan struct{})} }

// Error returns the message of the wrapped error.
func (c *LateCall) Error() string { return c.err.Error() }

// Unwrap returns the wrapped error.
func (c *LateCall) Unwrap() error { return c.err }

// Finish ends the call. undone reports that the backend certainly does not count its events.
func (c *LateCall) Finish(undone bool) {
	c.undone = undone
	close(c.done)
}

func (c *LateCall) finished() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// lostCall stands for every call that has ended without a response.
var lostCall = func() *LateCall {
	c := NewLateCall(errors.New("the response was lost"))
	c.Finish(false)
	return c
}()

// unansweredCall returns the call that has failed with err, or nil if the backend has counted nothing for it.
func unansweredCall(err error) *LateCall {
	if !outcomeUnknown(err) {
		return nil
	}
	if late, ok := errors.AsType[*LateCall](err); ok {
		return late
	}
	return lostCall
}

// An unansweredTake is n events of a pending write, which were first sent in call.
type unansweredTake struct {
	call *LateCall
	n    int64
}
