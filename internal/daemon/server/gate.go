package server

import (
	"encoding/json"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-go/stint/internal/api"
)

// A gate wraps a handler. Once closed, it rejects requests that may change a count, so that a
// leaving node's final update is complete. Clients get a 503 and retry on another node.
type gate struct {
	next     http.Handler
	readOnly func(*http.Request) bool // reports whether a request changes no count

	// leaving makes each response close its connection, because a TCP balancer can move only new ones.
	// Server.SetKeepAlivesEnabled would also close idle connections, and lose the requests on their way there.
	leaving atomic.Bool

	mu       sync.Mutex
	inFlight int
	drained  chan struct{} // nil while the gate is open; closed when the last request finishes
}

func (g *gate) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if g.leaving.Load() {
		w.Header().Set("Connection", "close")
	}
	if g.readOnly(r) {
		g.next.ServeHTTP(w, r)
		return
	}
	if !g.enter() {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Connection", "close")
		e := api.ShuttingDown()
		w.WriteHeader(e.Status)
		json.NewEncoder(w).Encode(api.Error{Message: e.Message, Code: e.Code}) // fails only if the client has gone
		return
	}
	body := &gatedBody{ReadCloser: r.Body, gate: g, inside: true}
	defer body.leave()
	gated := *r // the server inspects the original body
	gated.Body = body
	g.next.ServeHTTP(w, &gated)
}

// gatedBody keeps a request outside the gate while it waits for its body, so that a stalled
// client cannot delay shutdown. Handlers change no count until they have read the whole body.
type gatedBody struct {
	io.ReadCloser
	gate   *gate
	inside bool
}

// Read returns [http.ErrServerClosed] if the gate has closed in the meantime.
func (b *gatedBody) Read(p []byte) (int, error) {
	b.leave()
	n, err := b.ReadCloser.Read(p)
	b.inside = b.gate.enter()
	if !b.inside {
		return 0, http.ErrServerClosed
	}
	return n, err
}

func (b *gatedBody) leave() {
	if b.inside {
		b.inside = false
		b.gate.leave()
	}
}

func (g *gate) enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.drained != nil {
		return false
	}
	g.inFlight++
	return true
}

func (g *gate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inFlight--
	if g.inFlight == 0 && g.drained != nil {
		close(g.drained)
	}
}

// close rejects new requests and waits for those in flight. It reports whether they all finished
// within timeout. Call it once.
func (g *gate) close(timeout time.Duration) bool {
	g.mu.Lock()
	drained := make(chan struct{})
	g.drained = drained
	if g.inFlight == 0 {
		close(drained)
	}
	g.mu.Unlock()
	select {
	case <-drained:
		return true
	case <-time.After(timeout):
		return false
	}
}
