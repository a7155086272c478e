package main

import (
	"io"
	"net/http"
	"sync"
	"time"
)

// gate stands before a handler. Shut, it lets nothing in that changes a count, so that the
// last news of a node that leaves is the last: who asks is told so, and asks another node.
type gate struct {
	next  http.Handler
	looks func(*http.Request) bool // says of a request that it changes no count

	mu     sync.Mutex
	inside int
	empty  chan struct{} // closed when shut with nobody inside; nil: open
}

func (g *gate) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if g.looks(r) {
		g.next.ServeHTTP(w, r)
		return
	}
	if !g.enter() {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Connection", "close")
		w.WriteHeader(http.StatusServiceUnavailable)
		w.Write([]byte(`{"error":"shutting down: retry on another node"}` + "\n")) // an error here is a client that has gone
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

// Read returns [http.ErrServerClosed] if the gate has shut in the meantime.
func (b *gatedBody) Read(p []byte) (int, error) {
	b.leave()
	n, err := b.ReadCloser.Read(p)
	if b.inside = b.gate.enter(); !b.inside {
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
	if g.empty != nil {
		return false
	}
	g.inside++
	return true
}

func (g *gate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.inside--; g.inside == 0 && g.empty != nil {
		close(g.empty)
	}
}

// shut lets nobody in any more, and waits for those inside; it reports whether all have
// left in time. Call it once.
func (g *gate) shut(wait time.Duration) bool {
	g.mu.Lock()
	empty := make(chan struct{})
	if g.empty = empty; g.inside == 0 {
		close(empty)
	}
	g.mu.Unlock()
	late := time.NewTimer(wait)
	defer late.Stop()
	select {
	case <-empty:
		return true
	case <-late.C:
		return false
	}
}
