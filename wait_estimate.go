package stint

import (
	"context"
	"math/bits"
	"time"

	"github.com/stint-go/stint/internal/saturate"
)

// estimateWait returns a lower bound on p's wait behind ahead events.
func (p *waitPart) estimateWait(ctx context.Context, ahead int64) (time.Duration, error) {
	limit := p.limit()
	capacity, total := limit.Burst, saturate.Add(ahead, p.req.N)
	peek, err := p.l.estimate(ctx, &p.req, max(p.req.N, min(total, capacity)))
	if err != nil {
		return 0, err
	}
	wait := peek.RetryAfter
	switch {
	case wait == int64(Never) || limit.Events == 0 || capacity == 0:
	case limit.Algorithm == LeakyBucket: // include the Delay
		wait = max(wait, saturate.Add(peek.ResetAfter, refillTime(ahead, limit)))
	case total > capacity && limit.Algorithm.hasBurst():
		wait = saturate.Add(wait, refillTime(total-capacity, limit))
	case total > capacity: // whole windows, the first of which may be about to end
		wait = saturate.Add(wait, mulDuration(max((total-1)/capacity-1, 0), int64(limit.Per)))
	}
	return time.Duration(wait), nil
}

// refillTime returns the time that n events take at l's rate, capped below Never.
func refillTime(n int64, l Limit) int64 {
	hi, lo := bits.Mul64(uint64(n), uint64(l.Per))
	if hi >= uint64(l.Events) {
		return int64(Never) - 1
	}
	d, _ := bits.Div64(hi, lo, uint64(l.Events))
	return int64(min(d, uint64(Never)-1))
}

// mulDuration multiplies two non-negative numbers, capped below Never.
func mulDuration(a, b int64) int64 {
	hi, lo := bits.Mul64(uint64(a), uint64(b))
	if hi != 0 {
		return int64(Never) - 1
	}
	return int64(min(lo, uint64(Never)-1))
}

// sleep waits for d or until ctx ends.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
