package strict

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/redis/rueidis"
	"github.com/stint-go/stint"
)

// This file turns the errors of Redis and of the network into a stint.StoreError with a cause.

// failed wraps an error from this package in a StoreError. unknown says that Redis may have applied the operation.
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
	{"CLUSTERDOWN", stint.CauseDown}, {"MASTERDOWN", stint.CauseDown}, {"NOREPLICAS", stint.CauseDown},
	{"READONLY", stint.CauseReadOnly}, {"MISCONF", stint.CauseReadOnly},
	{"MOVED", stint.CauseMoved}, {"ASK", stint.CauseMoved}, {"TRYAGAIN", stint.CauseMoved},
	{"OOM", stint.CauseMemory},
	{"NOPERM", stint.CauseForbidden}, {"NOAUTH", stint.CauseForbidden}, {"WRONGPASS", stint.CauseForbidden},
	{"BUSY", stint.CauseScript}, {"NOSCRIPT", stint.CauseScript}, {"WRONGTYPE", stint.CauseKey},
	{"UNKILLABLE", stint.CauseScript}, {"DENIED", stint.CauseForbidden},
}

// code returns the uppercase prefix of a Redis error, or "".
func code(err error) string {
	word, _, _ := strings.Cut(err.Error(), " ")
	if strings.ContainsFunc(word, func(r rune) bool { return r < 'A' || r > 'Z' }) {
		return ""
	}
	return word
}

// failure returns a client's error as a StoreError.
func failure(ctx context.Context, err error) error { return classify(ctx, err) }

// classify finds the cause of a client's error. After an error reply, Redis has applied nothing.
// Without a reply, the command may have run.
func classify(ctx context.Context, err error) *stint.StoreError {
	if e, ok := errors.AsType[*stint.StoreError](err); ok {
		return e
	}
	e := &stint.StoreError{Cause: replyCause(err), Err: err}
	if !isReply(err) {
		e.Cause, e.Unknown = networkCause(ctx, err)
	}
	if text, _, found := strings.Cut(err.Error(), echoedArguments); found {
		e.Err = errors.New(text)
	}
	return e
}

// echoedArguments precedes the arguments in the reply to an unknown command. They may include a
// password.
const echoedArguments = ", with args beginning with"

// isReply reports whether err is an error reply from Redis. rueidis removes the prefix ERR, so
// its replies are recognized by type, and those of other clients by their code.
func isReply(err error) bool {
	_, ok := errors.AsType[*rueidis.RedisError](err)
	return ok || (code(err) != "" && !disconnected(err)) // "EOF" looks like a code
}

// replyCause classifies an error reply from Redis. It returns CauseOther for any other error.
func replyCause(err error) stint.Cause {
	if !isReply(err) {
		return stint.CauseOther
	}
	text, _, _ := strings.Cut(err.Error(), echoedArguments)
	for word := range strings.FieldsSeq(text) {
		for _, c := range codes {
			if c.code == strings.TrimPrefix(word, "-") {
				return c.cause
			}
		}
	}
	mentions := func(phrases ...string) bool {
		return slices.ContainsFunc(phrases, func(p string) bool { return strings.Contains(text, p) })
	}
	switch {
	case mentions("user executing the script can't", "ACL failure", "no permissions", "AUTH"):
		return stint.CauseForbidden
	case mentions("max number of clients"):
		return stint.CauseRefused
	case mentions("non local key"):
		return stint.CauseMoved
	case mentions("cluster is down"):
		return stint.CauseDown
	case mentions("script", "unknown command"):
		return stint.CauseScript
	}
	return stint.CauseOther
}

// networkCause classifies a failure without a reply.
func networkCause(ctx context.Context, err error) (c stint.Cause, unknown bool) {
	var op *net.OpError
	dialing := errors.As(err, &op) && op.Op == "dial"
	var timeout net.Error
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	switch {
	case errors.Is(err, rueidis.ErrNoSlot), errors.Is(err, rueidis.ErrNoAddr):
		return stint.CauseDown, false
	case errors.Is(err, syscall.ECONNREFUSED), untrusted:
		return stint.CauseRefused, false
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled), errors.Is(err, os.ErrDeadlineExceeded),
		errors.As(err, &timeout) && timeout.Timeout():
		return stint.CauseTimeout, !dialing
	case dialing:
		return stint.CauseRefused, false
	case disconnected(err), errors.Is(err, rueidis.ErrClosing), op != nil && op.Op == "remote error": // the last is a TLS alert
		return stint.CauseRefused, true // it may have been read before the connection broke
	case ctx.Err() != nil:
		return stint.CauseTimeout, true
	}
	return stint.CauseOther, true
}

// disconnected reports whether err means that an established connection ended.
func disconnected(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) ||
		errors.Is(err, syscall.EPIPE) || errors.Is(err, net.ErrClosed)
}
