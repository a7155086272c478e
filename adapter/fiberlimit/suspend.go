package fiberlimit

import (
	"iter"
	"net/http"
	"sync"
	"time"

	"github.com/stint-go/stint/httplimit"
)

// statusWait is how long a request's holds wait for the status of an error.
const statusWait = 5 * time.Second

// A suspension runs net/http middleware as a coroutine, paused where it calls its handler. The
// middleware settles its holds when it resumes, which can thus be after the adapter has returned.
type suspension struct {
	w http.ResponseWriter // as passed to the handler
	r *http.Request

	yield     func(struct{}) bool
	resume    func() (struct{}, bool)
	stop      func()
	abandoned bool
	ended     sync.Once
	timer     *time.Timer // nil unless expire was called
}

// start runs h until it calls pause, and reports whether it did.
func (s *suspension) start(h http.Handler, w http.ResponseWriter, r *http.Request) (paused bool) {
	s.resume, s.stop = iter.Pull(func(yield func(struct{}) bool) {
		defer func() {
			if s.abandoned {
				_ = recover()
			}
		}()
		s.yield = yield
		h.ServeHTTP(w, r)
	})
	_, paused = s.resume()
	return paused
}

// pause is the middleware's handler. It returns after finish, and panics after abandon.
func (s *suspension) pause(w http.ResponseWriter, r *http.Request) {
	s.w, s.r = w, r
	if !s.yield(struct{}{}) {
		s.abandoned = true
		panic(http.ErrAbortHandler)
	}
}

// finish reports the response's status, if not 0, and completes the middleware, unless it has ended.
func (s *suspension) finish(status int) {
	s.ended.Do(func() {
		if s.timer != nil {
			s.timer.Stop()
		}
		httplimit.SetStatus(s.r.Context(), status)
		s.resume()
	})
}

// abandon ends the middleware as a panic in its handler would, unless it has ended.
func (s *suspension) abandon() { s.ended.Do(s.stop) }

// expire calls abandon after statusWait.
func (s *suspension) expire() { s.timer = time.AfterFunc(statusWait, s.abandon) }
