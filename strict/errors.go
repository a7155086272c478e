package strict

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"syscall"

	"github.com/stint-go/stint"
)

// failed wraps an error from this package in a StoreError.
func failed(err error, unknown bool) error {
	if err == nil {
		return nil
	}
	return &stint.StoreError{Cause: stint.CauseOther, Unknown: unknown, Err: err}
}

// codes maps Redis error prefixes to causes. Before Redis 7, errors raised inside a script have
// the code later in the message.
var codes = []struct {
	code  string
	cause stint.Cause
}{
	{"LOADING", stint.CauseLoading},
	{"CLUSTERDOWN", stint.CauseDown}, {"MASTERDOWN", stint.CauseDown},
	{"READONLY", stint.CauseReadOnly},
	{"MOVED", stint.CauseMoved}, {"ASK", stint.CauseMoved}, {"TRYAGAIN", stint.CauseMoved},
	{"OOM", stint.CauseMemory},
	{"NOPERM", stint.CauseForbidden}, {"NOAUTH", stint.CauseForbidden}, {"WRONGPASS", stint.CauseForbidden},
	{"BUSY", stint.CauseScript}, {"NOSCRIPT", stint.CauseScript}, {"WRONGTYPE", stint.CauseKey},
	{"UNKILLABLE", stint.CauseScript},
}

// code returns the uppercase prefix of a Redis error, or "".
func code(err error) string {
	word, _, _ := strings.Cut(err.Error(), " ")
	for i := range len(word) {
		if word[i] < 'A' || word[i] > 'Z' {
			return ""
		}
	}
	return word
}

// failure classifies a client error. After an error reply, Redis has applied nothing. Without a
// reply, the command may have run.
func failure(ctx context.Context, err error) error {
	var known *stint.StoreError
	if errors.As(err, &known) {
		return err
	}
	e := &stint.StoreError{Err: err}
	e.Cause, e.Unknown = replyCause(err)
	if e.Cause == stint.CauseOther {
		e.Cause, e.Unknown = networkCause(ctx, err)
	}
	return e
}

// replyCause classifies an error reply from Redis.
func replyCause(err error) (stint.Cause, bool) {
	first, text := code(err), err.Error()
	for _, c := range codes {
		if c.code == first || first == "ERR" && strings.Contains(text, "-"+c.code+" ") {
			return c.cause, false
		}
	}
	switch {
	case strings.Contains(text, "user executing the script can't"):
		return stint.CauseForbidden, false
	case first == "ERR" && strings.Contains(text, "max number of clients"):
		return stint.CauseRefused, false
	case first == "ERR" && (strings.Contains(text, "script") || strings.Contains(text, "unknown command")):
		return stint.CauseScript, false
	}
	return stint.CauseOther, false
}

// networkCause classifies a failure without a reply.
func networkCause(ctx context.Context, err error) (c stint.Cause, unknown bool) {
	var op *net.OpError
	dialing := errors.As(err, &op) && op.Op == "dial"
	var timeout net.Error
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return stint.CauseRefused, false
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled), errors.Is(err, os.ErrDeadlineExceeded),
		errors.As(err, &timeout) && timeout.Timeout():
		return stint.CauseTimeout, !dialing
	case dialing:
		return stint.CauseRefused, false
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE),
		errors.Is(err, net.ErrClosed):
		return stint.CauseRefused, true // it may have been read before the connection broke
	case ctx.Err() != nil:
		return stint.CauseTimeout, true
	}
	return stint.CauseOther, !refusal(err)
}

// refusal reports whether err is an error reply from Redis.
func refusal(err error) bool { return code(err) != "" }
