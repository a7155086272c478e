package process

import (
	"context"
	"fmt"
	"time"
)

// Patience is how long a busy machine has for what a quiet one does at once.
const Patience = time.Minute

var errLate = fmt.Errorf("timed out after %v", Patience)

// Await asks again and again whether something is so, with [Patience].
func Await(ctx context.Context, so func() bool) error {
	ctx, cancel := context.WithTimeoutCause(ctx, Patience, errLate)
	defer cancel()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for !so() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}
