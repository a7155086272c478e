// Package daemon implements the HTTP API of stint serve. Package api defines its JSON bodies.
//
// An error response is {"error":"message"} with one of these statuses:
//
//	400  invalid request
//	403  cross-origin browser request, or untrusted proxy
//	404  unknown limit, hold or path
//	405  wrong method
//	413  body over 1 MiB
//	422  invalid rules file
//	501  strict limit without a store
//	503  joining (/readyz), shutting down, too many holds, bans or overrides, or strict store unavailable
package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/metrics"
	"github.com/stint-go/stint/rules"
)

const (
	maxBody   = 1 << 20
	maxHeader = 64 << 10 // a key of 10 kB, escaped, fits in a query

	timeout = 15 * time.Second // for a request and its answer, beside what a take may wait
	idle    = 2 * time.Minute  // for the next request of a connection, or its first; clients wait for less
)

// Daemon answers for a node. Make one with New.
type Daemon struct {
	node     *stint.Node
	log      *slog.Logger
	routes   *http.ServeMux // of the last Handler
	draining atomic.Bool

	rules         *rules.Live  // nil: none
	decide        http.Handler // by rules, for proxies
	dry           metrics.Tally
	proxyWarnings *rate.Limiter // about untrusted proxies
	slotErrors    rate.Sometimes

	waiting context.Context // of takes that wait, until Drain
	drain   context.CancelFunc
}

// New makes the daemon of a node, which stays the caller's to close.
func New(node *stint.Node, log *slog.Logger) *Daemon {
	d := &Daemon{node: node, log: log, proxyWarnings: rate.NewLimiter(rate.Every(time.Minute), 1)}
	d.waiting, d.drain = context.WithCancel(context.Background())
	return d
}

// Drain makes /readyz return 503, so that load balancers stop sending traffic. Waiting takes
// end with 503 and consume nothing. Other requests are served as before.
func (d *Daemon) Drain() {
	d.draining.Store(true)
	d.drain()
}

// Server returns an http.Server with time-outs for the daemon's calls.
func (d *Daemon) Server() *http.Server {
	return &http.Server{
		Handler:           d.Handler(),
		ReadHeaderTimeout: idle, // it counts from the dial: who has dialled ahead may be about to ask
		WriteTimeout:      timeout,
		IdleTimeout:       idle,
		MaxHeaderBytes:    maxHeader,
		ErrorLog:          slog.NewLogLogger(d.log.Handler(), slog.LevelWarn),
	}
}

// Handler routes the calls.
func (d *Daemon) Handler() http.Handler {
	mux := http.NewServeMux()
	d.routes = mux
	route := func(method, path string, h http.HandlerFunc) {
		mux.HandleFunc(method+" "+path, h)
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Allow", method)
			fail(w, http.StatusMethodNotAllowed, "%s requires %s, got %s", path, method, r.Method)
		})
	}
	route("POST", "/v1/take", d.take)
	route("POST", "/v1/batch", d.batch)
	route("GET", "/v1/peek", d.peek)
	route("POST", "/v1/return", d.giveBack)
	route("POST", "/v1/reset", d.reset)
	route("POST", "/v1/ban", d.ban)
	route("POST", "/v1/unban", d.unban)
	route("GET", "/v1/bans", d.bans)
	route("POST", "/v1/override", d.override)
	route("GET", "/v1/overrides", d.overrides)
	route("POST", "/v1/charge", d.charge)
	route("POST", "/v1/hold", d.hold)
	route("POST", "/v1/settle", d.settle)
	route("POST", "/v1/release", d.release)
	route("POST", "/v1/renew", d.renew)
	route("POST", "/v1/reload", d.reload)
	mux.HandleFunc("/v1/auth", d.auth)
	mux.HandleFunc("/v1/auth/{options...}", d.auth) // some proxies ask with the method that they were asked with
	route("GET", "/v1/limits", d.limits)
	route("GET", "/v1/members", d.members)
	route("GET", "/v1/stats", d.stats)
	route("GET", "/v1/top", d.top)
	route("GET", "/metrics", metrics.Handler(d.node, d.figures()).ServeHTTP)
	route("GET", "/healthz", d.healthz)
	route("GET", "/readyz", d.readyz)
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		fail(w, http.StatusNotFound, "no such path: %s", r.URL.Path)
	})
	return timed(sameSite(mux))
}

// Looks reports whether a request to the Handler changes no count: it is for a call that takes
// GET alone.
func (d *Daemon) Looks(r *http.Request) bool {
	_, pattern := d.routes.Handler(r)
	return strings.HasPrefix(pattern, "GET ")
}

// timed gives every body its time from when it is asked for. The server's own ReadTimeout
// counts from the dial.
func timed(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength != 0 {
			_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(timeout)) // until the body is read
		}
		h.ServeHTTP(w, r)
	})
}

// sameSite refuses what a page of another site has the browser of somebody send who reaches the
// daemon: nobody else is asked who he is. Proxies ask with the headers of their clients.
func sameSite(h http.Handler) http.Handler {
	p := http.NewCrossOriginProtection()
	p.AddInsecureBypassPattern("/v1/auth")
	p.AddInsecureBypassPattern("/v1/auth/")
	p.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fail(w, http.StatusForbidden, "cross-origin browser requests are not allowed")
	}))
	return p.Handler(h)
}

func (d *Daemon) healthz(w http.ResponseWriter, _ *http.Request) {
	reply(w, http.StatusOK, api.OKResponse{OK: true})
}

func (d *Daemon) readyz(w http.ResponseWriter, r *http.Request) {
	if d.draining.Load() {
		fail(w, http.StatusServiceUnavailable, "shutting down")
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), 10*time.Millisecond)
	defer cancel()
	if err := d.node.Ready(ctx); err != nil {
		fail(w, http.StatusServiceUnavailable, "not ready: %v", err)
		return
	}
	reply(w, http.StatusOK, map[string]bool{"ready": true})
}

func reply(w http.ResponseWriter, status int, body any) {
	text, err := encode(body)
	if err != nil {
		status = http.StatusInternalServerError
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	w.Write(text) // an error here is a client that has gone
}

// encode is a body as JSON, on a line.
func encode(body any) ([]byte, error) {
	text, err := json.Marshal(body)
	if err != nil { // a number without a JSON form, such as infinity
		text = []byte(`{"error":"cannot encode the response as JSON"}`)
	}
	return append(text, '\n'), err
}

func fail(w http.ResponseWriter, status int, format string, args ...any) {
	reply(w, status, api.Error{Message: fmt.Sprintf(format, args...)})
}

// failed tells why a verb could not do what it was asked.
func (d *Daemon) failed(w http.ResponseWriter, verb string, err error) {
	reply(w, d.status(verb, err), api.NewError(err, 0))
}

// status is what an error of a verb is answered with. One that should not be is logged.
func (d *Daemon) status(verb string, err error) int {
	var store *stint.StoreError
	switch {
	case errors.Is(err, stint.ErrUnknownLimit), errors.Is(err, stint.ErrNoHold):
		return http.StatusNotFound
	case errors.Is(err, stint.ErrInvalidOverride), errors.Is(err, stint.ErrHoldRequired), errors.Is(err, stint.ErrNotRenewable):
		return http.StatusBadRequest
	case errors.Is(err, stint.ErrNoStore):
		return http.StatusNotImplemented
	case errors.Is(err, stint.ErrClosed), errors.Is(err, stint.ErrTooManyHolds), errors.Is(err, stint.ErrTooManyBans),
		errors.Is(err, stint.ErrTooManyOverrides):
		return http.StatusServiceUnavailable
	case errors.Is(err, context.Canceled): // by a client that has gone
		return http.StatusServiceUnavailable
	case errors.As(err, &store): // the node has logged it, once
		return http.StatusServiceUnavailable
	}
	d.log.Error(verb+" failed", "err", err)
	return http.StatusInternalServerError
}
