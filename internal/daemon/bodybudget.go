package daemon

import (
	"errors"
	"io"
	"net/http"
	"sync/atomic"
)

// Requests in flight share a memory budget for their bodies. The start of each body is free, so
// that large requests cannot crowd out ordinary ones.
const (
	freeBody     = 16 << 10
	sharedBodies = 32 << 20
)

var errBodyBudget = errors.New("the memory for request bodies is used up")

// withBodyBudget charges the bytes that h reads until it returns, because it may keep them in
// decoded form.
func withBodyBudget(h http.Handler) http.Handler {
	var shared atomic.Int64
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if 0 <= r.ContentLength && r.ContentLength <= freeBody {
			h.ServeHTTP(w, r)
			return
		}
		body := &budgetedBody{ReadCloser: r.Body, shared: &shared}
		r.Body = body
		defer func() {
			r.Body = body.ReadCloser // the server inspects the original
			shared.Add(-body.charged)
		}()
		h.ServeHTTP(w, r)
	})
}

type budgetedBody struct {
	io.ReadCloser
	shared        *atomic.Int64
	read, charged int64
}

func (b *budgetedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.read += int64(n)
	if more := b.read - freeBody - b.charged; more > 0 {
		b.charged += more
		if b.shared.Add(more) > sharedBodies {
			return 0, errBodyBudget
		}
	}
	return n, err
}
