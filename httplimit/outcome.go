package httplimit

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
)

// An Outcome decides what a request costs after its handler returns. Until then the rule's Cost
// is held, so parallel requests cannot all pass the same check. Response headers show the budget
// with that estimate consumed. If the handler panics, as a reverse proxy does when its client
// leaves, the status or cost that it has reported decides; without one, the estimate counts.
//
// A request that is denied only by other requests' estimates gets a RetryAfter of one second.
//
// The taker needs methods like [stint.Node.Hold] and [stint.Node.Charge], as a client has.
type Outcome struct {
	counts func(status int) bool // nil if the handler reports the cost
}

// CountIf counts a request only if counts reports true for its response status. A connection
// that is hijacked before a status is written has status 101.
func CountIf(counts func(status int) bool) *Outcome { return &Outcome{counts: counts} }

// CountStatus counts a request only if its response has one of the given statuses, such as 401
// for a failed login.
func CountStatus(statuses ...int) *Outcome {
	statuses = slices.Clone(statuses)
	return CountIf(func(status int) bool { return slices.Contains(statuses, status) })
}

// ReportedCost counts what the handler passes to [SetCost], even beyond the limit, or the rule's
// Cost if it reports nothing.
func ReportedCost() *Outcome { return &Outcome{} }

// SetCost sets a request's cost for all of its [ReportedCost] rules, in nested middleware too.
// ctx is the request's context. The last call before the handler returns counts, and a negative
// n is ignored. SetCost is safe for concurrent use, and does nothing if no such rule applies.
func SetCost(ctx context.Context, n int64) {
	for res := lookUp[result](ctx, resultKey{}); res != nil && n >= 0; res = res.outer {
		res.reported.Store(&n)
	}
}

// SetStatus reports a request's status to its [CountIf] rules, in nested middleware too. It is for
// adapters to frameworks that do not write the response through the middleware's writer. ctx is the
// request's context. Call it on the handler's goroutine. The first status counts, whether written
// or reported.
func SetStatus(ctx context.Context, status int) {
	for res := lookUp[result](ctx, resultKey{}); res != nil; res = res.outer {
		res.setStatus(status)
	}
}

// ContextKey is for adapters to frameworks whose own context hides the request's. If they store the
// request's context under this key, [SetCost] and [From] also accept the framework's.
const ContextKey = "github.com/stint-go/stint/httplimit.context"

// lookUp returns the value for key in ctx, or in the context that it holds under ContextKey.
func lookUp[T any](ctx context.Context, key any) *T {
	if v, found := ctx.Value(key).(*T); found {
		return v
	}
	if inner, found := ctx.Value(ContextKey).(context.Context); found {
		v, _ := inner.Value(key).(*T)
		return v
	}
	return nil
}

type resultKey struct{}

// result records what the handler did with a request.
type result struct {
	outer    *result // of the enclosing middleware
	reported atomic.Pointer[int64]
	status   int // 0 until it is written
	returned bool
}

// cost returns what a served request consumes, given the rule's estimate.
func (o *Outcome) cost(res *result, estimate int64) int64 {
	if n := res.reported.Load(); o.counts == nil && n != nil {
		return *n
	}
	if o.counts != nil && (res.returned || res.status != 0) && !o.counts(res.status) {
		return 0
	}
	return estimate
}

// setStatus keeps the first status that is not informational.
func (res *result) setStatus(status int) {
	if res.status == 0 && (status >= http.StatusOK || status == http.StatusSwitchingProtocols) {
		res.status = status
	}
}

// statusWriter records the status of a response.
type statusWriter struct {
	http.ResponseWriter
	res *result
}

// Unwrap supports [http.ResponseController].
func (w statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// WriteHeader implements [http.ResponseWriter].
func (w statusWriter) WriteHeader(status int) {
	w.res.setStatus(status)
	w.ResponseWriter.WriteHeader(status)
}

// Write implements [http.ResponseWriter].
func (w statusWriter) Write(b []byte) (int, error) {
	w.res.setStatus(http.StatusOK)
	return w.ResponseWriter.Write(b)
}

// ReadFrom lets the server use sendfile.
func (w statusWriter) ReadFrom(r io.Reader) (int64, error) {
	n, err := io.Copy(w.ResponseWriter, r)
	if n > 0 {
		w.res.setStatus(http.StatusOK)
	}
	return n, err
}

// Flush implements [http.Flusher].
func (w statusWriter) Flush() { _ = w.FlushError() }

// FlushError supports [http.ResponseController].
func (w statusWriter) FlushError() error {
	err := http.NewResponseController(w.ResponseWriter).Flush()
	if err == nil {
		w.res.setStatus(http.StatusOK)
	}
	return err
}

// Hijack implements [http.Hijacker]. It returns [http.ErrNotSupported] if the server cannot hijack.
func (w statusWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buf, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err == nil {
		w.res.setStatus(http.StatusSwitchingProtocols)
	}
	return conn, buf, err
}
