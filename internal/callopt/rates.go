package callopt

import (
	"context"
	"sync"
	"sync/atomic"
)

// A Recorder is a context that collects the rates that a daemon reports to package client, for the
// middleware's response headers. They are not in the Decision, which must stay small. In the other
// direction, it names the limits whose keys are secret.
type Recorder struct {
	context.Context
	Secret []string // limits with secret keys; set before the context is used

	// FailedClosed is set if the client has denied a take because the daemon is unavailable. The Decision
	// cannot tell that from a denial by the client's local limiter.
	FailedClosed atomic.Bool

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

// RecordRate stores a rate in the [Recorder] of ctx, if there is one.
func RecordRate(ctx context.Context, limit, key, rate string) {
	r := RecorderFrom(ctx)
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

// RecorderFrom returns the [Recorder] of ctx, or nil.
func RecorderFrom(ctx context.Context) *Recorder {
	r, _ := ctx.Value(recorderKey{}).(*Recorder)
	return r
}
