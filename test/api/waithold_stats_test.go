package api_test

import (
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// WaitHold does not wait for a rate limit, so that denial is final.
func TestWaitHoldCountsARatesDenial(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		node := r.Standalone()
		for range 9 {
			if _, err := node.WaitHold(r.Context(), "ann", stint.PerHour(3), 1, time.Minute); err != nil {
				r.Fatal(err)
			}
		}
		if got := node.Stats().Limits[0].Denied; got != 6 {
			r.Errorf("got %d denials, want 6", got)
		}
	})
}
