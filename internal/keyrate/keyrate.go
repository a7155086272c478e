// Package keyrate carries the rate that a daemon applied from package client to the middleware, which needs it
// for response headers. It uses the context because a Decision is on the hot path and must stay
// small, and because the context passes through any Taker that wraps the client. In the other
// direction it names the limits whose keys are secret.
package keyrate

import (
	"context"
	"sync"
)

// A Recorder is a context that collects the rates that a daemon reports.
type Recorder struct {
	context.Context
	Secret []string // limits with secret keys; set before the context is used

	mu    sync.Mutex
	rates map[target]string
}

type (
	target      struct{ limit, key string }
	recorderKey struct{}
)

// Value implements [context.Context].
func (r *Recorder) Value(key any) any {
	if key == (recorderKey{}) {
		return r
	}
	return r.Context.Value(key)
}

// Rate returns the text of the rate recorded for key under the named limit, or "".
func (r *Recorder) Rate(limit, key string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.rates[target{limit, key}]
}

// Record stores a rate in the [Recorder] of ctx, if there is one.
func Record(ctx context.Context, limit, key, rate string) {
	r := From(ctx)
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.rates == nil {
		r.rates = map[target]string{}
	}
	r.rates[target{limit, key}] = rate
}

// From returns the [Recorder] of ctx, or nil.
func From(ctx context.Context) *Recorder {
	r, _ := ctx.Value(recorderKey{}).(*Recorder)
	return r
}
