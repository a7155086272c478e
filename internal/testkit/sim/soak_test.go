package sim

import (
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// TestSoak runs the checks of TestSeeds and TestOwnerSeeds on successive seeds, and those of TestBound on
// every twentieth, for the duration in STINT_SOAK. Run it with make soak.
func TestSoak(t *testing.T) {
	d := testkit.Soak(t)
	began := time.Now()
	seed, runs := testkit.Seed(t), 0
	var sum Stats
	for ; time.Since(began) < d && !t.Failed(); seed++ {
		w, err := checkSeed(seed, nil)
		if err != nil {
			reportSeedFailure(t, seed, err)
		}
		sum.Add(&w.Stats)
		checkOwnerSeed(t, seed, nil)
		if runs++; runs%20 == 0 {
			w := checkBoundSeed(t, seed)
			sum.Add(&w.Stats)
		}
		if runs%1000 == 0 {
			t.Logf("%d seeds, the last %d", runs, seed)
		}
	}
	t.Logf("%d seeds: %+v", runs, sum)
}
