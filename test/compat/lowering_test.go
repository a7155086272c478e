package compat_test

import (
	"math"
	"testing"

	"github.com/stint-go/stint/internal/testkit"
)

// A node of 0.6.0 or earlier keeps a burst of debt when its bucket is lowered, and a later one keeps none.
func TestLoweringWithReleasedNodes(t *testing.T) {
	inParallelFrom(t, repairRelease, testLoweringWithReleasedNodes)
}

func testLoweringWithReleasedNodes(t *testing.T, release string) {
	const (
		high, low = "--limit=api=1000/1000h", "--limit=api=100/1000h"
		interval  = 10 * 3600 // seconds per event under low
	)
	released, current := binaries(t, release)
	wait := func(d *daemon) float64 { return d.get("/v1/peek?limit=api&key=ann").RetryAfter }

	old := serve(t, released, "--name=old", high)
	old.post("/v1/take", `{"limit":"api","key":"ann","n":220}`)
	next := serve(t, current, "--name=next", low, "--join", old.Gossip)
	old.post("/v1/take", `{"limit":"api","key":"ann","n":50}`)
	old.post("/v1/take", `{"limit":"api","key":"marker","n":50}`)
	awaitRemaining(t, []*daemon{next}, "api", "marker", 50)
	awaitRemaining(t, []*daemon{old}, "api", "ann", 730)
	if got := wait(next); got <= 0 || got > interval {
		t.Errorf("the current node waits for %v s, want one event", got)
	}

	// Its deltas leave an older node in debt, whichever node it has copied.
	other := serve(t, released, "--name=other", low, "--join", old.Gossip)
	old.post("/v1/take", `{"limit":"api","key":"ann","n":50}`)
	old.stop()
	if !atLeast(release, guideRelease) {
		testkit.Eventually(t, patience, "the released node is in debt", func() bool { return wait(other) > interval })
	}
	testkit.Eventually(t, 4*patience, "both nodes agree", func() bool { return math.Abs(wait(next)-wait(other)) < 60 })
}
