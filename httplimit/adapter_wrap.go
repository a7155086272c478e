package httplimit

import (
	"net/http"
	"runtime"
)

// CheckerOf returns the Checker behind the result of [New] or rules.Middleware, for [Checker.Usage] or
// an adapter's Wrap.
//
// Other middleware, such as a chain that contains one of those, runs on a goroutine of its own: up to
// its handler in Begin, and from there in Finish. It must call its handler at most once, on that
// goroutine, with a context derived from the request's. After Abandon, only its deferred calls run.
// Its Checker supports only Begin and BeginHTTP.
func CheckerOf(middleware func(http.Handler) http.Handler) *Checker {
	h := middleware(pause{})
	// If anything lies between Stint's handler and pause, this is a chain, and all of it must run.
	if own, ok := h.(*handler); ok && own.next == (pause{}) {
		return own.checker()
	}
	return (&limiter{foreign: h}).checker()
}

// A suspension is one run of foreign middleware, which is any but Stint's own, paused where it calls its handler.
// It is not an iter.Pull coroutine, because resuming one is a fatal error if a handler has locked its thread.
type suspension struct {
	w     http.ResponseWriter // as passed to the handler
	r     *http.Request       // nil if the middleware has responded itself
	inner []*Admission        // with an Outcome, within the middleware

	stopped chan any  // receives when the middleware pauses and when it ends; the value is its panic
	resumed chan bool // whether the handler has finished
}

type suspensionKey struct{}

// suspend runs h until it calls pause or returns. If h has responded itself, a.blocked is set.
// Otherwise a.request is the request that h has passed on.
func (a *Admission) suspend(h http.Handler) {
	s := &suspension{stopped: make(chan any, 2), resumed: make(chan bool, 1)}
	a.foreign = s
	a.scope.key = suspensionKey{} // pause finds s in the request's context
	a.scope.value = s
	w, r := a.src.Writer(), a.httpRequest()
	go func() {
		defer func() { s.stopped <- recover() }()
		h.ServeHTTP(w, r)
	}()
	if panicked := <-s.stopped; panicked != nil {
		panic(panicked) // for the framework's recovery
	}
	a.blocked = s.r == nil
	if !a.blocked {
		a.request = s.r
		s.inner = admissionsBetween(s.r.Context(), r.Context())
	}
}

// admissions returns the admissions within the middleware that must learn the request's status and its end. s may be nil.
func (s *suspension) admissions() []*Admission {
	if s == nil {
		return nil
	}
	return s.inner
}

// resume lets the middleware complete when a ends. s may be nil.
func (s *suspension) resume(a *Admission) {
	if s == nil || s.r == nil {
		return
	}
	for _, inner := range s.inner {
		inner.end()
	}
	_, finished := a.knownStatus()
	s.resumed <- finished
	switch panicked := <-s.stopped; {
	case panicked == nil: // the middleware has ended normally
	case a.detached.Load(): // nothing would recover on this goroutine
		a.m.problemLog().Error("wrapped middleware panicked", "panic", panicked)
	default:
		panic(panicked)
	}
}

// pause is the handler behind foreign middleware.
type pause struct{}

func (pause) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s := r.Context().Value(suspensionKey{}).(*suspension)
	s.w, s.r = w, r
	s.stopped <- nil
	if finished := <-s.resumed; !finished {
		// The handler has no status, as after a panic. A return would look to the middleware like a 200.
		runtime.Goexit()
	}
}
