package httplimit

import (
	"context"
	"time"

	"github.com/stint-go/stint"
)

const (
	// slotTTL is how long a request's slots stay occupied if its process dies.
	slotTTL = 30 * time.Second
	// renewInterval leaves time for a few renewals to fail.
	renewInterval = slotTTL / 4
)

// concurrent reports whether l is a concurrency limit.
func concurrent(l *stint.Limit) bool { return l.Algorithm == stint.Concurrency }

// keepSlots renews h until stop returns. A handler can outlast its request's context, so the end
// of ctx does not stop it. A short request starts no goroutine.
func (m *limiter) keepSlots(ctx context.Context, h *stint.Hold) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan struct{})
	timer := time.AfterFunc(renewInterval, func() {
		defer close(done)
		for ctx.Err() == nil {
			attempt, end := context.WithTimeout(ctx, renewInterval)
			if err := h.Renew(attempt, slotTTL); err != nil && ctx.Err() == nil {
				m.warn(ctx, "renewing a request's concurrency slot failed", &Verdict{OK: true, Err: err})
			}
			<-attempt.Done()
			end()
		}
	})
	return func() {
		if cancel(); !timer.Stop() {
			<-done
		}
	}
}
