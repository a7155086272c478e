package strictmode

import (
	"math"
	"time"
)

const (
	// failureThreshold is the number of consecutive failures that opens the breaker.
	failureThreshold = 5
	// probeInterval and probeTimeout add up to well under two seconds, the time within
	// which a recovered backend must be in use again.
	probeInterval = 250 * time.Millisecond
	probeTimeout  = time.Second
	// halfOpenTimeout is how long the breaker stays half-open without calls.
	halfOpenTimeout = time.Second
)

// breaker is a circuit breaker. It opens after failureThreshold consecutive failures.
// Overlapping calls count as one failure, because one broken connection fails every call
// in flight. While it is open, one probe runs at a time. A successful probe makes it
// half-open; then the first failure opens it and the first success closes it.
//
// It is a pure state machine: the caller supplies the time and the locking. The zero value
// is closed.
type breaker struct {
	open        bool
	halfOpen    bool
	probing     bool   // a probe is in flight
	failures    int    // consecutive; below failureThreshold
	lastFailure int64  // when the last counted call failed
	epoch       uint64 // advances on entering or leaving open; calls from older epochs are ignored
	at          int64  // open: when the next probe is due; half-open: since when
}

// fail records a failed call and reports whether it opened the breaker. epoch is the
// breaker's epoch when the call started.
func (b *breaker) fail(epoch uint64, started, now int64) bool {
	if b.open || epoch != b.epoch || b.failures > 0 && started < b.lastFailure {
		return false
	}
	if b.failures, b.lastFailure = b.failures+1, now; b.failures < failureThreshold && !b.halfOpen {
		return false
	}
	*b = breaker{open: true, epoch: b.epoch + 1, at: now + int64(probeInterval)}
	return true
}

// succeed records a successful call and reports whether it closed a half-open breaker.
func (b *breaker) succeed(epoch uint64) bool {
	if b.open || epoch != b.epoch {
		return false
	}
	recovered := b.halfOpen
	b.failures, b.halfOpen = 0, false
	return recovered
}

// startProbe reports whether a probe is due. If so, the caller must call finishProbe.
func (b *breaker) startProbe(now int64) bool {
	if !b.open || b.probing || now < b.at {
		return false
	}
	b.probing = true
	return true
}

// finishProbe records the outcome of a probe.
func (b *breaker) finishProbe(now int64, ok bool) {
	b.probing, b.at = false, now+int64(probeInterval)
	if ok && b.open {
		*b = breaker{halfOpen: true, epoch: b.epoch + 1, at: now}
	}
}

// closeIfIdle closes a half-open breaker after halfOpenTimeout and reports whether it did.
func (b *breaker) closeIfIdle(now int64) bool {
	if !b.halfOpen || now-b.at < int64(halfOpenTimeout) {
		return false
	}
	b.halfOpen = false
	return true
}

// next returns when startProbe or closeIfIdle is next due, or math.MaxInt64 if neither is.
func (b *breaker) next() int64 {
	switch {
	case b.open && !b.probing:
		return b.at
	case b.halfOpen:
		return b.at + int64(halfOpenTimeout)
	}
	return math.MaxInt64
}

// breakerState packs what callers need into one word, so that a breaker's owner can
// publish it atomically and healthy calls need no lock.
type breakerState uint64

const (
	stateOpen     breakerState = 1 << iota
	stateDegraded              // not open, and a success would change the breaker
	stateEpoch                 // the unit of the epoch, which fills the remaining bits
)

func (b *breaker) state() breakerState {
	state := breakerState(b.epoch) * stateEpoch
	switch {
	case b.open:
		state |= stateOpen
	case b.halfOpen || b.failures > 0:
		state |= stateDegraded
	}
	return state
}

func (s breakerState) open() bool     { return s&stateOpen != 0 }
func (s breakerState) degraded() bool { return s&stateDegraded != 0 }
func (s breakerState) epoch() uint64  { return uint64(s / stateEpoch) }
