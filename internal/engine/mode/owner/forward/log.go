package forward

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// slowWarningInterval spaces the warnings about a peer whose breaker keeps opening and closing.
const slowWarningInterval = int64(time.Minute)

// outageLog reports one peer's failures. Only the peer's goroutine calls connected and failed.
type outageLog struct {
	f           *Forwarder
	peer        uint64
	quiet       bool         // the log of the peer's other lane reports its failures
	leaving     bool         // the peer has said that it is shutting down
	unreachable bool         // that has been logged, and its end has not
	quietUntil  atomic.Int64 // no warning of a slow peer before then
}

func (l *outageLog) connected() {
	if l.unreachable {
		l.unreachable = false
		l.f.cfg.Logger.Info("owner reachable again: resuming forwarding", "peer", l.f.cfg.Name(l.peer))
	}
}

// failed reports a failed dial or stream, given the breaker's state before and after it. A peer is
// unreachable only if it also fails the open breaker's probe, which a throttled one passes.
func (l *outageLog) failed(err error, wasOpen, open bool) {
	cfg := &l.f.cfg
	l.leaving = l.leaving || err == errPeerClosing
	switch {
	case l.quiet, l.leaving, l.unreachable, !open: // expected, already logged, or not yet an outage
	case wasOpen:
		l.unreachable = true
		cfg.Logger.Warn("owner unreachable: circuit breaker open, applying on_failure policies", "peer", cfg.Name(l.peer), "err", err)
	case errors.Is(err, context.DeadlineExceeded):
		l.slow()
	}
}

// slow warns that calls skip a peer that has not responded in time. It is safe for concurrent use.
func (l *outageLog) slow() {
	cfg := &l.f.cfg
	now, quietUntil := l.f.now(), l.quietUntil.Load()
	if !l.quiet && now >= quietUntil && l.quietUntil.CompareAndSwap(quietUntil, now+slowWarningInterval) {
		cfg.Logger.Warn("owner slow to respond: circuit breaker open, applying on_failure policies", "peer", cfg.Name(l.peer))
	}
}
