// Package echolimit is rate limiting middleware for Echo. It adapts package httplimit, whose
// options, keys, headers and responses apply unchanged.
//
// Pass the request's context to [httplimit.SetCost], [httplimit.From] and rules.From. Requests have
// Echo's route as their Pattern, and its parameters as their path values, except under
// [echo.Echo.Pre], which runs before the router.
//
// The middleware returns a handler's error unchanged. An [httplimit.Outcome] counts the status that
// outer middleware or the error handler sends for it. If none does within five seconds, the estimate
// counts. A denial is a response, not an error.
package echolimit

import (
	"context"
	"net/http"
	"slices"

	"github.com/labstack/echo/v5"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
)

// New returns rate limiting middleware, or the error of [httplimit.New].
func New(taker stint.Taker, options httplimit.Options) (echo.MiddlewareFunc, error) {
	limit, err := httplimit.New(taker, options)
	if err != nil {
		return nil, err
	}
	hasOutcome := slices.ContainsFunc(options.Rules, func(r httplimit.Rule) bool { return r.Outcome != nil })
	if hasOutcome || options.Choose != nil {
		return Wrap(limit), nil
	}
	return func(next echo.HandlerFunc) echo.HandlerFunc {
		h := limit(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			x := exchangeOf(r)
			x.c.SetRequest(r)
			x.err = next(x.c)
		}))
		return func(c *echo.Context) error {
			x := newExchange(c)
			defer x.end()
			h.ServeHTTP(x, &x.request)
			return x.err
		}
	}, nil
}

// Must is like [New], but panics if the options are invalid.
func Must(taker stint.Taker, options httplimit.Options) echo.MiddlewareFunc {
	limit, err := New(taker, options)
	if err != nil {
		panic(err)
	}
	return limit
}

// Wrap adapts the result of rules.Middleware or [httplimit.New] to Echo. It is not for net/http
// middleware in general: middleware must call its handler at most once, on its own goroutine, with a
// context derived from the request's.
func Wrap(middleware func(http.Handler) http.Handler) echo.MiddlewareFunc {
	h := middleware(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { exchangeOf(r).suspension.pause(w, r) }))
	return func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c *echo.Context) error {
			x := newExchange(c)
			defer x.end()
			x.suspension = new(suspension)
			if !x.suspension.start(h, x, &x.request) {
				return nil
			}
			return x.nextSuspended(next)
		}
	}
}

// Context returns Echo's context in a callback of httplimit or rules, such as Cost or Denied. It
// returns nil if r has not passed through this package's middleware.
func Context(r *http.Request) *echo.Context {
	if x := exchangeOf(r); x != nil {
		return x.c
	}
	return nil
}

// An exchange is the context and the writer of one request, as the middleware sees it.
type exchange struct {
	context.Context
	http.ResponseWriter
	c          *echo.Context
	original   *http.Request
	request    http.Request
	suspension *suspension // nil if no rule can need the status
	err        error       // of the handler, if there is no suspension
}

type exchangeKey struct{}

func exchangeOf(r *http.Request) *exchange {
	x, _ := r.Context().Value(exchangeKey{}).(*exchange)
	return x
}

// newExchange replaces c's request, so that handlers see a form that a callback has parsed.
func newExchange(c *echo.Context) *exchange {
	r := c.Request()
	x := &exchange{Context: r.Context(), ResponseWriter: c.Response(), c: c, original: r}
	x.request = *r.WithContext(x)
	x.request.Pattern = c.Path()
	for _, p := range c.PathValues() {
		x.request.SetPathValue(p.Name, p.Value)
	}
	c.SetRequest(&x.request)
	return x
}

// Value finds the exchange.
func (x *exchange) Value(key any) any {
	if key == (exchangeKey{}) {
		return x
	}
	return x.Context.Value(key)
}

// Unwrap supports [http.ResponseController] and [echo.UnwrapResponse].
func (x *exchange) Unwrap() http.ResponseWriter { return x.ResponseWriter }

// nextSuspended calls next, and ends the suspension once the status is known.
func (x *exchange) nextSuspended(next echo.HandlerFunc) error {
	c, s := x.c, x.suspension
	_, ignoresStatus := s.w.(*exchange)
	if !ignoresStatus {
		c.SetResponse(s.w)
		defer c.SetResponse(x.ResponseWriter)
	}
	waiting := false
	defer func() {
		if !waiting {
			s.abandon() // has an effect only after a panic
		}
	}()
	c.SetRequest(s.r)
	err := next(c)
	response, _ := echo.UnwrapResponse(x.ResponseWriter)
	switch {
	case ignoresStatus || response == nil:
		s.finish(0)
	case response.Committed:
		s.finish(response.Status)
	case err == nil:
		s.finish(0) // the middleware's writer has seen any status that outer middleware has buffered
	default:
		waiting = true
		s.expire()
		response.Before(func() { s.finish(response.Status) })
	}
	return err
}

func (x *exchange) end() {
	if form := x.c.Request().MultipartForm; form != nil {
		x.original.MultipartForm = form // the server removes only its own request's temporary files
	}
}
