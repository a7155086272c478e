// Package ginlimit is rate limiting middleware for Gin. It adapts package httplimit, whose options,
// keys, headers and responses apply unchanged.
//
// [httplimit.SetCost], [httplimit.From] and rules.From accept a handler's *gin.Context or its
// request's context. Requests have Gin's route as their Pattern, and its parameters as their path
// values.
//
// If a handler only records an error with [gin.Context.Error], an [httplimit.Outcome] counts the
// status that outer middleware sets for it. If none does within five seconds, the estimate counts.
package ginlimit

import (
	"bufio"
	"context"
	"net"
	"net/http"
	"slices"

	"github.com/gin-gonic/gin"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
)

// New returns rate limiting middleware, or the error of [httplimit.New]. The middleware aborts the
// requests that it denies.
func New(taker stint.Taker, options httplimit.Options) (gin.HandlerFunc, error) {
	limit, err := httplimit.New(taker, options)
	if err != nil {
		return nil, err
	}
	hasOutcome := slices.ContainsFunc(options.Rules, func(r httplimit.Rule) bool { return r.Outcome != nil })
	if hasOutcome || options.Choose != nil {
		return Wrap(limit), nil
	}
	h := limit(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { exchangeOf(r).next(r) }))
	return func(c *gin.Context) {
		x := newExchange(c)
		defer x.end()
		h.ServeHTTP(x, c.Request)
	}, nil
}

// Must is like [New], but panics if the options are invalid.
func Must(taker stint.Taker, options httplimit.Options) gin.HandlerFunc {
	limit, err := New(taker, options)
	if err != nil {
		panic(err)
	}
	return limit
}

// Wrap adapts the result of rules.Middleware or [httplimit.New] to Gin. It is not for net/http
// middleware in general: handlers keep Gin's writer, and middleware must call its handler at most
// once, on its own goroutine, with a context derived from the request's.
func Wrap(middleware func(http.Handler) http.Handler) gin.HandlerFunc {
	h := middleware(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { exchangeOf(r).suspension.pause(w, r) }))
	return func(c *gin.Context) {
		x := newExchange(c)
		defer x.end()
		x.suspension = new(suspension)
		if x.suspension.start(h, x, c.Request) {
			x.nextSuspended()
		}
	}
}

// Context returns Gin's context in a callback of httplimit or rules, such as Cost or Denied. It
// returns nil if r has not passed through this package's middleware.
func Context(r *http.Request) *gin.Context {
	if x := exchangeOf(r); x != nil {
		return x.c
	}
	return nil
}

// An exchange is the context and the writer of one request, as the middleware sees it.
type exchange struct {
	context.Context
	gin.ResponseWriter
	c          *gin.Context
	original   *http.Request
	request    http.Request
	suspension *suspension // nil if no rule can need the status
	passed     bool
}

type exchangeKey struct{}

func exchangeOf(r *http.Request) *exchange {
	x, _ := r.Context().Value(exchangeKey{}).(*exchange)
	return x
}

// newExchange replaces c's request, so that handlers see a form that a callback has parsed.
func newExchange(c *gin.Context) *exchange {
	x := &exchange{Context: c.Request.Context(), ResponseWriter: c.Writer, c: c, original: c.Request}
	x.request = *c.Request.WithContext(x)
	x.request.Pattern = c.FullPath()
	for _, p := range c.Params {
		x.request.SetPathValue(p.Key, p.Value)
	}
	c.Request = &x.request
	return x
}

// Value finds the exchange.
func (x *exchange) Value(key any) any {
	if key == (exchangeKey{}) {
		return x
	}
	return x.Context.Value(key)
}

// next calls the remaining handlers.
func (x *exchange) next(r *http.Request) {
	x.passed = true
	if r != &x.request {
		x.c.Request = r
		x.c.Set(httplimit.ContextKey, r.Context())
	}
	x.c.Next()
}

// nextSuspended calls the remaining handlers, and ends the suspension once the status is known.
func (x *exchange) nextSuspended() {
	c, s := x.c, x.suspension
	w := &statusWriter{ResponseWriter: c.Writer, suspension: s}
	_, ignoresStatus := s.w.(*exchange)
	if !ignoresStatus {
		c.Writer = w
	}
	defer func() {
		if !w.waiting {
			w.reportWritten()
			s.abandon() // has an effect only after a panic
		}
	}()
	errorsBefore := len(c.Errors)
	x.next(s.r)
	unanswered := len(c.Errors) > errorsBefore && !w.Written() && w.Status() == http.StatusOK
	if unanswered && !ignoresStatus {
		w.waiting = true
		s.expire()
		return
	}
	s.finish(0) // httplimit reads Gin's status itself, and keeps one that is unsent from outer rules
}

func (x *exchange) end() {
	if !x.passed {
		x.c.Abort()
	}
	if form := x.c.Request.MultipartForm; form != nil {
		x.original.MultipartForm = form // the server removes only its own request's temporary files
	}
}

// A statusWriter reports hijacking, and the status that outer middleware sets for an error.
type statusWriter struct {
	gin.ResponseWriter
	suspension *suspension
	waiting    bool // the handlers have returned without a status
}

func (w *statusWriter) reportWritten() {
	if w.Written() {
		httplimit.SetStatus(w.suspension.r.Context(), w.Status())
	}
}

// Unwrap supports [http.ResponseController].
func (w *statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// WriteHeader implements [http.ResponseWriter].
func (w *statusWriter) WriteHeader(status int) {
	w.ResponseWriter.WriteHeader(status)
	if w.waiting {
		w.suspension.finish(w.Status())
	}
}

// Hijack implements [http.Hijacker].
func (w *statusWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	w.reportWritten()
	conn, buf, err := w.ResponseWriter.Hijack()
	if err == nil {
		httplimit.SetStatus(w.suspension.r.Context(), http.StatusSwitchingProtocols)
	}
	return conn, buf, err
}
