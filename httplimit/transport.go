package httplimit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/stint-go/stint"
)

// A Waiter waits for its turn under a limit. A *stint.Limiter is one.
type Waiter interface {
	Wait(ctx context.Context, key string, n int64) error
}

// A Transport is an http.RoundTripper that keeps to the limits of servers. Where a server
// answers 429, or 503 to a request that may be repeated, it waits for as long as Retry-After
// says, in seconds or as a date, or without that RateLimit's t, and tries again. To that it
// adds a wait drawn between nothing and a bound that doubles with each try, so that those who
// were refused together do not come back together. Where a server says nothing, that is all
// it waits.
//
// If a wait would end after the context's deadline, which is also what http.Client.Timeout is,
// it fails at once, with an error that is context.DeadlineExceeded. After the last try, or
// where a server asks for more than MaxWait, the caller gets the answer as it is.
//
// A request with a body is repeated only if it has GetBody, as those of http.NewRequest have
// for a bytes.Buffer, bytes.Reader or strings.Reader. The zero Transport is ready for use, and
// safe for concurrent use as long as its fields stay.
type Transport struct {
	// Base makes the requests. Default: http.DefaultTransport.
	Base http.RoundTripper
	// Tries is how often a request is made at most. Default 5.
	Tries int
	// MaxWait is the longest wait between two tries. Default 1 minute.
	MaxWait time.Duration
	// Backoff bounds the drawn wait after the first try; it doubles with each, up to
	// MaxWait. Default 200 ms.
	Backoff time.Duration

	// Limit, if not nil, is waited for before each try: a fleet whose nodes share a limit
	// together keeps what a third party allows it. It counts by Key; default: the host.
	Limit Waiter
	Key   func(r *http.Request) string
}

var _ http.RoundTripper = (*Transport)(nil)

// base is what makes the requests.
func (t *Transport) base() http.RoundTripper {
	if t.Base == nil {
		return http.DefaultTransport
	}
	return t.Base
}

// CloseIdleConnections closes those of Base, for http.Client.CloseIdleConnections.
func (t *Transport) CloseIdleConnections() {
	if base, ok := t.base().(interface{ CloseIdleConnections() }); ok {
		base.CloseIdleConnections()
	}
}

// RoundTrip makes a request, again if need be.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	base, tries := t.base(), cmp.Or(t.Tries, 5)
	for try := 1; ; try++ {
		if err := t.turn(r); err != nil {
			return nil, closing(r, err)
		}
		resp, err := base.RoundTrip(r)
		if err != nil || try >= tries || !refusedFor(resp, r) || !repeatable(r) {
			return resp, err
		}
		wait, ok := t.wait(resp, try)
		if !ok {
			return resp, nil
		}
		drain(resp)
		if err := inTime(r.Context(), wait); err != nil {
			return nil, err
		}
		if err := pause(r.Context(), wait); err != nil {
			return nil, err
		}
		if r, err = again(r); err != nil {
			return nil, err
		}
	}
}

// turn waits for our own limit.
func (t *Transport) turn(r *http.Request) error {
	if t.Limit == nil {
		return nil
	}
	key := r.URL.Host
	if t.Key != nil {
		key = t.Key(r)
	}
	if err := t.Limit.Wait(r.Context(), key, 1); err != nil {
		return fmt.Errorf("waiting for the rate limit on %q: %w", key, err)
	}
	return nil
}

// wait is how long to wait after so many tries, or false for longer than may be.
func (t *Transport) wait(resp *http.Response, try int) (time.Duration, bool) {
	most := min(cmp.Or(t.MaxWait, time.Minute), longest)
	told, _ := RetryAfter(resp)
	if told > most {
		return 0, false
	}
	bound := max(cmp.Or(t.Backoff, 200*time.Millisecond), 0)
	for ; try > 1 && bound < most; try-- {
		bound *= 2
	}
	return min(told+rand.N(min(bound, most)+1), most), true
}

// refusedFor says whether a request was refused in a way that passes. What a 503 was answered
// to may have been done in part.
func refusedFor(resp *http.Response, r *http.Request) bool {
	switch resp.StatusCode {
	case http.StatusTooManyRequests:
		return true
	case http.StatusServiceUnavailable:
		switch r.Method {
		case "", "GET", "HEAD", "OPTIONS", "TRACE", "PUT", "DELETE":
			return true
		}
		return len(r.Header["Idempotency-Key"]) > 0
	}
	return false
}

func repeatable(r *http.Request) bool {
	return r.Body == nil || r.Body == http.NoBody || r.GetBody != nil
}

// again is the same request, with a fresh body.
func again(r *http.Request) (*http.Request, error) {
	next := r.Clone(r.Context())
	if r.GetBody != nil {
		body, err := r.GetBody()
		if err != nil {
			return nil, fmt.Errorf("reopening the request body for a retry: %w", err)
		}
		next.Body = body
	}
	return next, nil
}

// inTime says why a wait cannot end before the deadline.
func inTime(ctx context.Context, wait time.Duration) error {
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < wait {
		return fmt.Errorf("retrying a request that the server denied: %w", &stint.WaitError{Wait: wait})
	}
	return nil
}

// closing closes the body of a request that is not made, as a RoundTripper must.
func closing(r *http.Request, err error) error {
	if r.Body == nil {
		return err
	}
	return errors.Join(err, r.Body.Close())
}

// drain reads the rest of an answer, if it is short, so that its connection can be used again.
func drain(resp *http.Response) {
	io.CopyN(io.Discard, resp.Body, 64<<10) // what matters is that it ends
	resp.Body.Close()
}
