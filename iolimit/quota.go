package iolimit

import (
	"context"
	"errors"
	"time"

	"github.com/stint-go/stint"
)

// This file tells an exhausted quota from a slow stream. A key is exhausted if it has no room for a chunk within
// maxSilence, even without other streams. A deadline on the wait could not tell, because it also counts the queue.

const (
	maxSilence = time.Hour
	// maxPace is the longest wait of a stream that makes small calls within a slow rate, and so is not exhausted.
	maxPace = time.Minute

	// A check can cost a round trip, so only a stream that is held up makes one, and then at growing intervals.
	firstCheck       = time.Second
	maxCheckInterval = time.Minute
)

// exhausted returns an error if the key has no room for n bytes within maxSilence, nor for the caller's
// want within maxPace. It also returns the bytes that the key has left.
func (m *meter) exhausted(ctx context.Context, n, want int) (left int, err error) {
	d, err := m.limiter.PeekContext(ctx, m.key, int64(n))
	if err != nil || d.RetryAfter <= maxSilence || d.RetryAfter == stint.Never {
		return 0, nil // the wait itself reports a failure or a block
	}
	if small, err := m.limiter.PeekContext(ctx, m.key, int64(min(want, n))); err != nil || small.RetryAfter <= maxPace {
		return 0, nil
	}
	return int(min(d.Remaining, int64(n))), &stint.WaitError{Wait: d.RetryAfter}
}

// waitUnlessExhausted is [meter.waitInTurn], but gives up if the key turns out to be exhausted. It keeps checking,
// because the streams ahead can take the last bytes.
func (m *meter) waitUnlessExhausted(n int) error {
	ctx, cancel := context.WithCancelCause(m.ctx)
	defer cancel(nil)

	probe, want := m.probe, m.want
	watch := time.AfterFunc(firstCheck, func() {
		for pause := firstCheck; ctx.Err() == nil; pause = min(2*pause, maxCheckInterval) {
			if _, err := m.exhausted(ctx, probe, want); err != nil {
				cancel(err)
			}
			select {
			case <-time.After(pause):
			case <-ctx.Done():
			}
		}
	})
	defer watch.Stop()

	err := m.waitInTurn(ctx, n)
	if errors.Is(err, context.Canceled) && m.ctx.Err() == nil {
		return context.Cause(ctx)
	}
	return err
}

// remainder returns the bytes that an exhausted key still has for the stream. A stream gets them once: a bucket
// always refills a few more, and the stream would never end.
func (m *meter) remainder() int {
	if m.gotRemainder {
		return 0
	}
	left, _ := m.exhausted(m.ctx, m.probe, m.want)
	return left
}
